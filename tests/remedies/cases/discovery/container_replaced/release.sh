# shellcheck shell=bash
# shellcheck source=/dev/null
. /case/docker.sh

release() { # version, port
  docker run --detach --stop-timeout 1 --name "app-web-$1" --publish "$2:80" \
    --label service=app --label role=web --label destination localhost/app
  await get "$2"
  echo "$2" >/run/current-port
}
