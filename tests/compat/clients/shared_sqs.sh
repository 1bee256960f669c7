# What operators of shared-sqs type. $a and $b are the SQS ports of two instances, $a_control and $b_control their control ports.

ln -s "$(command -v holdfast)" shared-sqs
declare -A pid control=([$a]=$a_control [$b]=$b_control)

redis-cli() { "$cli" -p "$redis_port" "$@"; }
ready() { curl -s -o /dev/null -w %{http_code} "http://127.0.0.1:$1/ready"; }
standby() { curl -s "http://127.0.0.1:$1/ready" | grep -o standby; }
tenants() { curl -sf -H "Authorization: Bearer a-shared-admin-token" "http://127.0.0.1:$1/api/v1/tenants" "${@:2}"; }
acme() { tenants "$1" | grep -o acme; }

# Waits until a command prints the expected text.
expect() {
    local deadline=$((SECONDS + 30)) printed
    until printed=$("${@:2}" || true); [ "$printed" = "$1" ]; do
        ((SECONDS < deadline)) || { echo "line ${BASH_LINENO[*]}: ${*:2} printed '$printed', not '$1'"; exit 1; }
        sleep 0.05
    done
}

expect_leader() {
    expect 200 ready "$1"
    expect 200 ready "${control[$1]}"
    expect "$(uname -n)-${pid[$1]}" redis-cli get ssq:leader
}

expect_standby() {
    expect standby standby "$1"
    expect 503 ready "$1"
    curl -sf "http://127.0.0.1:$1/health"
}

two_copies() {
    export REDIS_ADDR=127.0.0.1:$redis_port
    ./shared-sqs --port=$a --control-port=$a_control --leader-election &
    pid[$a]=$!
    expect_leader $a
    ./shared-sqs --port=$b --control-port=$b_control --leader-election &
    pid[$b]=$!
    expect_standby $b
    expect_leader $a

    kill -9 ${pid[$a]}
    expect_leader $b
}

# `systemctl stop` and `systemctl restart` for a unit with an EnvironmentFile, on the machine with this port.
stop() {
    kill ${pid[$1]}
    wait ${pid[$1]}
    pid[$1]=
}

restart() {
    [ -z "${pid[$1]}" ] || stop $1
    mkdir -p $1
    (cd $1; exec env $(< ../shared-sqs.env) ../shared-sqs --port=$1 --control-port=${control[$1]} "${@:2}") &
    pid[$1]=$!
}

two_machines() {
    cat > shared-sqs.env << END
SHARED_SQS_LEADER_ELECTION=true
SHARED_SQS_ADMIN_TOKEN=a-shared-admin-token
REDIS_ADDR=127.0.0.1:$redis_port
REDIS_PASSWORD=$REDISCLI_AUTH
END
    redis-cli hset ssq:queues orders old
    restart $a > first.log 2>&1
    expect_leader $a
    grep "keys of shared-sqs" first.log
    restart $b
    expect_standby $b
    tenants $a_control -H "Content-Type: application/json" -d '{"account":"200000000001","name":"acme"}'

    # An upgrade: restart the standby, stop the leader, and start it again as the standby.
    restart $b --leader-ttl=10s --leader-interval=3s
    expect_standby $b
    local old_leader=$(uname -n)-${pid[$a]}
    stop $a
    [ "$(redis-cli get ssq:leader)" != "$old_leader" ]
    expect_leader $b
    restart $a --leader-ttl=10s --leader-interval=3s
    expect_standby $a

    # The rollback: without leader election, both are ready.
    sed -i '/SHARED_SQS_LEADER_ELECTION/d' shared-sqs.env
    for port in $a $b; do
        restart $port
        expect 200 ready $port
    done
    redis-cli del ssq:leader
    expect 1 redis-cli exists ssq:leader
    for port in $a $b; do
        expect 200 ready $port
        expect acme acme ${control[$port]}
    done
    expect old redis-cli hget ssq:queues orders
}
