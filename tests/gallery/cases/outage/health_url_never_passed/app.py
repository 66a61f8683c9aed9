import web

web.serve(lambda path: {"/": None, "/health": None}[path])
