# shellcheck shell=bash
# Simulates the machines of a procedure. Machine mN is the directory $ROOT/mN and the address $SUBNET.N, and m0 is the
# operator's. The test puts $AT, the directory of the current machine, in front of absolute paths.

# enter ADDRESS: makes a machine the current one.
enter() {
  HOST=$1
  AT=$ROOT/m${1##*.}
}

sleep() { command sleep 0.1; }
apt-get() { :; } # every machine starts with the package's files
journalctl() { cat "$AT/log"; }
chown() { [[ ${*: -2:1} == raftmaster: && -e ${*: -1} ]]; }

# Only the operator's machine has the operator's environment. The others have /etc/raftmaster/raftctl/config, if any.
raftctl() (
  [[ $HOST == "$SUBNET.0" ]] || unset "${!RAFTCTL_@}" SPARK_CONF_DIR
  XDG_CONFIG_HOME=$AT/etc/raftmaster exec raftctl "$@"
)

ssh() {
  local from=$AT HOST AT
  enter "${1#root@}"
  shift
  "${@/#"$from"/$AT}"
}

scp() {
  local target=${*: -1} from=$AT HOST AT
  target=${target#root@}
  enter "${target%%:*}"
  cp "${@:1:$#-1}" "$AT${target#*:"$from"}"
}

running() { [[ -e $AT/pid ]] && kill -0 "$(<"$AT/pid")" 2>/dev/null; }

# settings prints master.env, which may be a copy from another machine. No machine may take all addresses.
settings() { sed "s|$ROOT/m.|$AT|; s|=0.0.0.0$|=$HOST|" "$AT/etc/raftmaster/master.env"; }

# start_master returns once the master is ready or has failed, as systemd does.
start_master() {
  running && return
  (
    set -a
    eval "$(settings)"
    # shellcheck disable=SC2086 # the unit splits it too
    SPARK_LOCAL_IP=$HOST exec raftmaster server --rest-port 0 $RAFTMASTER_OPTS
  ) &>>"$AT/log" &
  echo $! >"$AT/pid"
  local port
  port=$(settings | sed -n 's/^SPARK_MASTER_WEBUI_PORT=//p')
  until (: <"/dev/tcp/$HOST/${port:-8080}") 2>/dev/null; do
    running || return
    command sleep 0.02
  done
}

stop_master() { # SIGNAL
  if running; then
    kill "-$1" "$(<"$AT/pid")"
    wait "$(<"$AT/pid")"
  fi
  rm -f "$AT/pid"
}

systemctl() {
  case $* in
    "start raftmaster" | "enable --now raftmaster") start_master ;;
    "stop raftmaster" | "disable --now raftmaster") stop_master TERM ;;
    "kill --signal=KILL raftmaster") stop_master KILL || true ;;
    "--quiet is-failed raftmaster") ! running ;;
    "restart raftmaster") stop_master TERM && start_master ;;
    *) echo "systemctl $* is not simulated" && return 1 ;;
  esac
}

trap 'for n in 1 2 3 4 5 6; do ssh "$SUBNET.$n" stop_master KILL; done' EXIT
