import web
web.serve(8434, lambda p: "board")
