#!/bin/sh
# Succeeds when the server is ready and, in place of LocalStack, has run its init scripts. With --url, only prints the server's URL.
set -e

fail() {
    echo "$1" >&2
    exit 1
}

# Variables, a file and the command can each move the port. The server writes it into the data directory, whose lock it holds open.
port=
for process in $(pidof holdfast); do
    data=$(ls -l "/proc/$process/fd" 2> /dev/null | sed -n 's|.* -> \(/.*\)/lock$|\1|p')
    if [ -f "$data/endpoints.json" ]; then
        port=$(sed -n 's|.*"sqs": *"[^"]*:\([0-9]*\)".*|\1|p' "$data/endpoints.json")
    fi
done
[ -n "$port" ] || fail 'the server does not listen yet'

url=http://127.0.0.1:$port
if [ "$1" = --url ]; then
    echo "$url"
    exit
fi
if [ "$HOLDFAST_COMPAT" = localstack ]; then
    wget -q -Y off -O - "$url/_localstack/init/ready" | grep -q '"completed": true' || fail 'the init scripts have not finished'
fi
exec holdfast health --ready "$url"
