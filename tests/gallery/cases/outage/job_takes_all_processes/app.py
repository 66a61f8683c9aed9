import web

# Each request needs a thread, which counts against the limit of the user.
web.serve()
