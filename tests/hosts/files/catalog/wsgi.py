import os
import time

from django.core.wsgi import get_wsgi_application

RELEASE, START_SECONDS = 1, 0

os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
application = get_wsgi_application()
print(f"INFO release {RELEASE} is warming its caches", flush=True)
time.sleep(START_SECONDS)
