import concurrent.futures
import time

import web

workers = concurrent.futures.ThreadPoolExecutor(4)
web.serve(lambda path: workers.submit(time.sleep, 5 if path == "/checkout" else 0).result())
