import web
web.serve(8420, lambda p: (200, "ok"), "0.0.0.0")
