import web
web.serve(9152, lambda path: (200, "portal"))
