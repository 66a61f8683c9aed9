datacenter = "dc1"
encrypt    = "hunter2"

/* Tied by its port. */
service {
  name  = "web"
  port  = 8080
  tags  = ["blue"]
  token = "hunter2"

  check {
    id       = "login"
    http     = "https://localhost:8080/login"
    method   = "HEAD"
    header   = { Host = ["shop.example"], Authorization = ["Bearer hunter2"] }
    interval = "15s"
    failures_before_critical = 3
    deregister_critical_service_after = "90m"
  }
}

check { id = "order", service_id = "web", http = "http://localhost:8080/orders", method = "POST", interval = "1m" }

services = [
  {
    name = "billing"
    checks = [
      { tcp = ":9300", tcp_use_tls = true, interval = "10s", timeout = "1s" },
      { name = "Invoice run", ttl = "30m" },
    ]
  },
]
