//! CloudWatch, EventBridge and SQS, as moto implements them.

use super::{TIMEOUT, fleet, incident, incidents, installed, reader_and_other, source};
use hale_harness::{Guarded, Minio, free_port, run, wait_until};
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

struct Moto {
    url: String,
    _process: Guarded,
}

impl Moto {
    fn start(bin: &Path) -> Self {
        let port = free_port().to_string();
        let mut server = Command::new(bin.join("moto_server"));
        server.args(["-H", "127.0.0.1", "-p", &port]);
        server.envs(Minio::environment());
        let moto = Self {
            url: format!("http://127.0.0.1:{port}"),
            _process: Guarded::spawn(server.stdout(Stdio::null()).stderr(Stdio::null())),
        };
        wait_until("moto responds", TIMEOUT, || {
            moto.try_call("AmazonSQS.ListQueues", &json!({})).is_some()
        });
        moto
    }

    fn try_call(&self, target: &str, input: &Value) -> Option<Value> {
        let (service, version) = match target.split_once('.').unwrap().0 {
            "AmazonSQS" => ("sqs", "1.0"),
            "AWSEvents" => ("events", "1.1"),
            _ => ("monitoring", "1.0"),
        };
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--fail",
            "--noproxy",
            "*",
            "--user",
            "testkey:testsecret1",
        ])
        .args(["--aws-sigv4", &format!("aws:amz:us-east-1:{service}")])
        .args(["-H", &format!("x-amz-target: {target}")])
        .args([
            "-H",
            &format!("content-type: application/x-amz-json-{version}"),
        ])
        .args(["--data-raw", &input.to_string(), &self.url]);
        let ended = run(&mut curl, TIMEOUT);
        let output = serde_json::from_str(&ended.stdout).unwrap_or_default();
        ended.success().then_some(output)
    }

    #[track_caller]
    fn call(&self, target: &str, input: Value) -> Value {
        self.try_call(target, &input).expect(target)
    }

    /// Creates the queue and the rule that fills it.
    fn route_events(&self) {
        self.call("AmazonSQS.CreateQueue", json!({"QueueName": "hale"}));
        let pattern = json!({"source": ["aws.ec2", "aws.health"]}).to_string();
        self.call(
            "AWSEvents.PutRule",
            json!({"Name": "hale", "EventPattern": pattern}),
        );
        let targets = json!([{"Id": "1", "Arn": "arn:aws:sqs:us-east-1:123456789012:hale"}]);
        self.call(
            "AWSEvents.PutTargets",
            json!({"Rule": "hale", "Targets": targets}),
        );
    }

    fn publish(&self, source: &str, kind: &str, detail: &Value) {
        let entry = json!({"Source": source, "DetailType": kind, "Detail": detail.to_string()});
        self.call("AWSEvents.PutEvents", json!({"Entries": [entry]}));
    }

    fn put_point(&self, age_seconds: u64, value: f64) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let point = json!({
            "MetricName": "CPUUtilization",
            "Dimensions": [{"Name": "InstanceId", "Value": "i-2"}],
            "Timestamp": now.as_secs() - age_seconds,
            "Value": value,
        });
        let input = json!({"Namespace": "AWS/EC2", "MetricData": [point]});
        self.call("GraniteServiceVersion20100801.PutMetricData", input);
    }

    fn is_empty(&self, queue: &str) -> bool {
        let input = json!({"QueueUrl": queue, "AttributeNames": ["All"]});
        let attributes = &self.call("AmazonSQS.GetQueueAttributes", input)["Attributes"];
        attributes["ApproximateNumberOfMessages"] == "0"
            && attributes["ApproximateNumberOfMessagesNotVisible"] == "0"
    }
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn events_and_metrics_reach_their_instance_once_across_a_takeover() {
    let Some(bin) = installed("aws", "moto") else {
        return;
    };
    let moto = Moto::start(&bin);
    let queue = format!("{}/123456789012/hale", moto.url);
    let section = format!(
        "[telemetry.aws]\nregion = \"us-east-1\"\nendpoint = {:?}\nqueue_url = {queue:?}\n\
         [[telemetry.aws.metrics]]\nnamespace = \"AWS/EC2\"\nname = \"CPUUtilization\"\n\
         dimensions = {{ InstanceId = \"i-2\" }}\n",
        moto.url
    );
    let mut fleet = fleet(&section, &Minio::environment());
    source(&fleet, "cloudwatch", "working", "no recent data");
    moto.put_point(300, 42.5);
    source(&fleet, "sqs", "failing", "QueueDoesNotExist");
    moto.route_events();
    let (reader, other) = reader_and_other(&fleet, "sqs");
    let instance = format!("i-{}", other + 1);
    let has_series = |host: &str| {
        let path = format!("/v1/hosts/{host}/baselines?series=cloudwatch.*");
        let known = fleet.members[0].get(&path).to_string();
        known.contains("cloudwatch.aws_ec2.cpu_utilization") && known.contains("42.5")
    };
    wait_until("host-2 has the series", TIMEOUT, || has_series("host-2"));
    assert!(!has_series("host-1") && !has_series("host-3"));

    let retirement = json!({
        "eventArn": "arn:aws:health:us-east-1::event/EC2/1",
        "eventTypeCategory": "scheduledChange",
        "affectedEntities": [{"entityValue": instance}],
    });
    moto.call(
        "AmazonSQS.SendMessage",
        json!({"QueueUrl": queue, "MessageBody": "?"}),
    );
    moto.publish("aws.health", "AWS Health Event", &retirement);
    incident(&fleet.members[other], "scheduled maintenance", Some("open"));
    source(&fleet, "sqs", "working", "unreadable messages: 1");
    assert_eq!(
        incidents(&fleet.members[reader], "scheduled maintenance"),
        []
    );

    fleet.members[reader].kill9();
    moto.publish("aws.health", "AWS Health Event", &retirement);
    let spot = "EC2 Spot Instance Interruption Warning";
    moto.publish("aws.ec2", spot, &json!({"instance-id": instance}));
    incident(&fleet.members[other], "spot interruption", None);
    wait_until("the queue is empty", TIMEOUT, || moto.is_empty(&queue));
    for text in ["spot interruption", "scheduled maintenance"] {
        assert_eq!(
            incident(&fleet.members[other], text, None)["count"],
            1,
            "{text}"
        );
    }
    assert_ne!(reader_and_other(&fleet, "cloudwatch").0, reader);
}
