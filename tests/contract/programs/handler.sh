# What the subject `command` runs for each job: sh handler.sh WORKER_NAME RELEASE
set -eu
name=$1 release=$2
read -r payload || true

# Prints a member of the payload, which is a flat object in compact JSON.
member() {
    case $payload in
        *"\"$1\":"*) value=${payload#*"\"$1\":"}; echo "${value%%[,\}]*}" ;;
        *) echo null ;;
    esac
}

if [ "$HOLDFAST_JOB_KIND" = mail ]; then
    locale=$(member locale)
    [ "$(member to)" != null ] || exit 76
    [ "$release" = 2 ] || [ "$locale" = null ] || exit 76
    echo "$locale"
    exit
fi

echo "$name $HOLDFAST_JOB_ID" >> runs
if [ "$HOLDFAST_JOB_KIND" = work ] && [ -e "$name.sick" ]; then
    while [ -e "$name.slow" ]; do sleep 0.1; done
    exit 1
fi

checkpoint=null stopping=false tick=null
case $payload in
    *'"fail"'*) { seq 2000; echo "at innermost"; echo secret-text; } >&2; exit 1 ;;
    *'"reject"'*) echo rejected >&2; exit 65 ;;
    *'"snooze"'*) [ -e open ] || exit 75 ;;
    *'"wait"'*) until [ -e open ]; do sleep 0.1; done ;;
    *'"block"'*) trap '' TERM; sleep "$(member seconds)" ;;
    *'"save"'*)
        # A command has no checkpoints, so it saves its place in a file.
        if [ ! -e checkpoint ]; then
            until [ -e "$HOLDFAST_JOB_STOPPING_FILE" ]; do sleep 0.1; done
            echo '"place"' > checkpoint
            exit 75
        fi
        read -r checkpoint < checkpoint ;;
esac

if [ -e "$HOLDFAST_JOB_STOPPING_FILE" ]; then stopping=true; fi
if [ -n "${HOLDFAST_JOB_SCHEDULED_AT:-}" ]; then tick=\"$HOLDFAST_JOB_SCHEDULED_AT\"; fi
printf '{"max_attempts":%s,"stopping":%s,"checkpoint":%s,"scheduled_at":%s}' "$HOLDFAST_JOB_MAX_ATTEMPTS" $stopping $checkpoint $tick
