#!/bin/sh
# The two commands of LocalStack's CLI that health checks use.
set -eu

usage() {
    echo 'usage: localstack wait [--timeout SECONDS] | localstack status [services [--format table|plain|json]]' >&2
    echo 'This is Holdfast, which has no other commands of LocalStack.' >&2
    exit 2
}

wait_until_ready() {
    case $1 in
        '' | *[!0-9.]*) usage ;;
    esac
    # A limit of 0 is none.
    timeout "$1" sh -c 'until docker-healthcheck.sh > /dev/null 2>&1; do sleep 0.2; done' || docker-healthcheck.sh
}

# services FILTER: prints the states of the services through a filter of jq.
services() {
    url=$(docker-healthcheck.sh --url)
    page=$(curl --silent --show-error --fail --noproxy '*' "$url/_localstack/health")
    echo "$page" | jq --raw-output ".services | $1"
}

words=$(echo "$*" | sed 's/--timeout[= ]/-t /; s/--format[= ]/-f /; s/-\([tf]\)\([^ ]\)/-\1 \2/')
case $words in
    wait) wait_until_ready 0 ;;
    'wait -t '*) wait_until_ready "${words#wait -t }" ;;
    status) services '"Runtime status: running"' ;;
    'status services' | 'status services -f table') services 'to_entries[] | "\(.key) \(.value)"' ;;
    'status services -f plain') services 'to_entries[] | "\(.key)=\(.value)"' ;;
    'status services -f json') services . ;;
    *) usage ;;
esac
