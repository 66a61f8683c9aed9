//! An event pattern is the same evidence as a log pattern, but log text cannot satisfy it.

use super::{Entry, Event, EventSource, Level, Query, event, incident_of, library};
use hale_decision::catalogue::log_pattern::LogPattern;
use hale_decision::ranking::evidence;
use hale_model::EventKind;
use hale_playbooks::EventPattern;

#[test]
fn an_event_counts_as_a_log_pattern_does_unless_a_log_line_imitates_it() {
    let message = EventKind::UnitFailed.spec().samples[0];
    let from = |source| event(source, Some("shop"), Level::Critical, message);
    let reported = Event {
        kind: EventKind::UnitFailed,
        ..from(EventSource::Unit).with("result", "exit-code")
    };
    let by_text = Entry {
        logs: vec![LogPattern::new("failed: result exit-code")],
        services: vec![],
        ..library().remove(0)
    };
    let by_kind = Entry {
        logs: vec![],
        events: vec![EventPattern {
            kinds: vec![EventKind::UnitFailed],
            fields: [("result".to_owned(), vec!["exit-code".into()])].into(),
        }],
        ..by_text.clone()
    };
    let evidence = |event: &Event, entry: &Entry| {
        let query = Query::from(&incident_of(vec![], vec![event.clone()], vec![]));
        evidence::of(&query)(entry)
    };
    assert_eq!(evidence(&reported, &by_kind).logs, 1);
    assert_eq!(evidence(&reported, &by_kind), evidence(&reported, &by_text));
    let logged = from(EventSource::Log);
    assert_eq!(evidence(&logged, &by_text).logs, 1);
    assert_eq!(evidence(&logged, &by_kind).kinds(), 0);
}
