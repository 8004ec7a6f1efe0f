# Shell functions shared by the scripts in this directory. Source this file from bash.
# shellcheck shell=bash

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cache=${RAFTMASTER_TEST_CACHE:-$HOME/.cache/raftmaster}

# Bold text on terminals only.
if [[ -t 1 ]]; then bold=$'\e[1m' plain=$'\e[0m'; else bold='' plain=''; fi

step() { printf '%s[%3ds] %s%s\n' "$bold" "$SECONDS" "$*" "$plain"; }
info() { printf '       %s\n' "$*"; }
die() {
  printf '\nERROR: %s\n' "$1" >&2
  shift
  (($# == 0)) || printf '       %s\n' "$@" >&2
  exit 1
}

# as_root CMD...: runs the command as root if that needs no password, and returns 77 otherwise.
as_root() {
  if [[ $(id -u) == 0 ]]; then
    "$@"
  elif command -v sudo >/dev/null && sudo -n true 2>/dev/null; then
    sudo -n "$@"
  else
    return 77
  fi
}

# apt_install PACKAGE...: installs Debian packages without prompting.
apt_install() {
  command -v apt-get >/dev/null || return 77
  as_root env DEBIAN_FRONTEND=noninteractive apt-get update -qq </dev/null >/dev/null || return 1
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" </dev/null >/dev/null
}

version_at_least() { printf '%s\n' "$2" "$1" | sort -C -t . -k 1,1n -k 2,2n -k 3,3n; } # FOUND WANTED

# need_go and need_python exit with installation advice if the tool is missing or too old.
need_go() {
  local wanted advice found
  wanted=$(sed -n 's/^go //p' "$root/go.mod")
  advice="Install Go $wanted or later: https://go.dev/dl/"
  command -v go >/dev/null || PATH=$PATH:/usr/local/go/bin
  command -v go >/dev/null || die "Go is not installed." "$advice"
  # In the module's directory, an older Go switches to the toolchain that go.mod names, if it can.
  found=$(cd "$root" && go version) || die "Go cannot provide the toolchain $wanted." "$advice"
  [[ $found =~ go([0-9][0-9.]*) ]] || die "cannot read the version of Go from \"$found\"" "$advice"
  found=${BASH_REMATCH[1]}
  version_at_least "$found" "$wanted" || die "Go $found is too old." "$advice"
}

python_version() { python3 --version | cut -d ' ' -f 2; }

# old_python PROGRAM VERSION: exits with the error that the program, such as "PySpark 4.3.0", needs that Python.
old_python() {
  die "$1 needs Python $2 or later, but python3 is $(python_version)." \
    "Install a newer Python, and put it first in PATH as python3, for example with its virtual environment:" \
    "python3.12 -m venv ~/python3.12 && source ~/python3.12/bin/activate"
}

need_python() {
  python3 --version >/dev/null ||
    die "Python 3.9 or later is not installed as python3." "Debian: apt-get install python3 python3-venv"
  version_at_least "$(python_version)" 3.9 || old_python "This script" 3.9
  python3 -c 'import venv, ensurepip' 2>/dev/null && return
  info "Python 3 has no venv module: installing python3-venv"
  apt_install python3-venv ||
    die "Python 3 has no venv module." "Debian: apt-get install python3-venv"
}

# java_version JAVA: prints the major version, or nothing if the program fails.
java_version() {
  "$1" -version 2>&1 | sed -n 's/.* version "\(1\.\)\{0,1\}\([0-9]*\).*/\2/p' | head -n 1
}

# find_java: sets JAVA_HOME to a Java of 17 or later; fails when there is none.
find_java() {
  local java version
  for java in "${JAVA_HOME:+$JAVA_HOME/bin/java}" "$(command -v java || true)" /usr/lib/jvm/*/bin/java; do
    [[ -n $java && -x $java ]] || continue
    version=$(java_version "$java")
    if [[ -n $version ]] && ((version >= 17)); then
      java=$(readlink -f "$java")
      JAVA_HOME=${java%/bin/java}
      export JAVA_HOME
      return 0
    fi
  done
  return 1
}

# need_java: like find_java, but tries to install a runtime from Debian's packages.
need_java() {
  find_java && return
  local package
  info "no Java 17 or later found"
  if command -v apt-get >/dev/null && as_root apt-get update -qq </dev/null >/dev/null; then
    for package in openjdk-21-jre-headless openjdk-17-jre-headless; do
      apt-cache policy "$package" 2>/dev/null | grep -q 'Candidate: [^(]' || continue
      info "installing $package"
      apt_install "$package" && find_java && return
    done
  fi
  die "Spark needs Java 17 or later, and it could not be installed from here." \
    "Debian or Ubuntu: sudo apt-get install openjdk-17-jre-headless (or openjdk-21-jre-headless)" \
    "Fedora:           sudo dnf install java-21-openjdk-headless" \
    "Elsewhere:        unpack a JDK and set JAVA_HOME"
}

# The quickstart and the smoke test use newest_release, or fallback_release if Python is too old for that. The tests of
# real Spark name both too, in defaultReleases and allReleases.
newest_release=4.3.0
fallback_release=4.0.5

# python_for RELEASE: prints the oldest Python for a release, as PyPI gives it from Spark 4 on.
python_for() {
  case $1 in
    [0-3].* | 4.0.*) echo 3.9 ;;
    4.[12].*) echo 3.10 ;;
    *) echo 3.11 ;;
  esac
}

# has_python_for RELEASE: python3 can install the release, or the cache has it with another Python.
has_python_for() {
  version_at_least "$(python_version)" "$(python_for "$1")" || (find_spark "$cache/spark-$1" "$1")
}

need_python_for() { has_python_for "$1" || old_python "PySpark $1" "$(python_for "$1")"; } # RELEASE

# choose_release [RELEASE]: checks Python, and sets release to the given one, or else to the default that it can run.
choose_release() {
  need_python
  release=${1:-$newest_release}
  if [[ -z ${1:-} ]] && ! has_python_for "$release"; then
    info "using PySpark $fallback_release, because $release needs Python $(python_for "$release") or later" >&2
    release=$fallback_release
  fi
  need_python_for "$release"
}

# clear_settings [NAME...]: unsets the caller's settings for Spark, PySpark, raftmaster and raftctl, except for the
# names and the variables of the tests. spark-submit reads MASTER and DEPLOY_MODE, and PYTHONPATH often names a PySpark.
# Package cluster/testing/testenv does the same for go test.
clear_settings() {
  local name
  for name in $(compgen -e); do
    [[ " $* " != *" $name "* ]] || continue
    case ${name#_} in
      RAFTMASTER_TEST_* | RAFTMASTER_SCREENSHOTS) ;;
      SPARK_* | PYSPARK_* | HADOOP_* | YARN_* | RAFTMASTER_* | RAFTCTL_*) unset "$name" ;;
      MASTER | DEPLOY_MODE | PYTHONPATH) unset "$name" ;;
    esac
  done
}

# install_spark RELEASE: installs PySpark into the cache if it is missing or damaged, and sets SPARK_HOME and
# PYSPARK_PYTHON. A release like 3.5.9-scala2.13 needs Maven. The Go tests call this through realspark.Install.
#
# The virtual environment is built under a lock and a temporary name, so concurrent runs share one installation and an
# interrupted run leaves none. Use only its bin/python: the other scripts in it refer to the temporary name.
install_spark() {
  local release=$1 number=${1%-scala2.13} dir=$cache/spark-$1 temp=$cache/spark-$1.tmp.$$ lock
  mkdir -p "$cache"
  exec {lock}>"$dir.lock"
  flock "$lock"
  if ! find_spark "$dir" "$release"; then
    need_python_for "$release"
    [[ $release == "$number" ]] || command -v mvn >/dev/null ||
      die "Spark $release needs Maven." "Debian: apt-get install maven"
    info "installing PySpark $release into $dir (about 450 MB to fetch, once)"
    rm -rf "$dir".tmp.*
    python3 -m venv "$temp" || die "python3 -m venv failed." "Debian: apt-get install python3-venv"
    (clear_settings &&
      "$temp/bin/python" -m pip install --quiet --no-user --disable-pip-version-check "pyspark==$number") ||
      { rm -rf "$temp"; die "pip could not install pyspark==$number." "See pip's message above."; }
    [[ $release == "$number" ]] || use_scala_213 "$temp" "$number" ||
      { rm -rf "$temp"; die "could not get the jars of Spark $release with Maven"; }
    rm -rf "$dir"
    mv "$temp" "$dir"
    find_spark "$dir" "$release" || die "PySpark in $dir does not work after its installation"
  fi
  exec {lock}>&-
  export SPARK_HOME PYSPARK_PYTHON=$dir/bin/python
}

# find_spark DIRECTORY RELEASE: sets SPARK_HOME, and fails unless the virtual environment has a usable copy of the
# release. It does not import the package: old releases fail to load on current Python, but their JVM side works.
find_spark() {
  local number=${2%-scala2.13} scala='*' found
  [[ $2 == "$number" ]] || scala=2.13
  found=$("$1/bin/python" -I -c 'import importlib.util, os, runpy
home = os.path.dirname(importlib.util.find_spec("pyspark").origin)
print(runpy.run_path(home + "/version.py")["__version__"], home, sep="\n")' 2>/dev/null) || return 1
  SPARK_HOME=${found#*$'\n'}
  [[ ${found%%$'\n'*} == "$number" && -f $SPARK_HOME/bin/spark-class ]] &&
    compgen -G "$SPARK_HOME/jars/spark-core_$scala-$number.jar" >/dev/null
}

# use_scala_213 DIRECTORY RELEASE: replaces the Scala 2.12 jars of a Spark 3 installation, because PyPI has no builds
# for 2.13. It fetches only spark-core and its dependencies; the tests need no other module.
use_scala_213() {
  local spark="<groupId>org.apache.spark</groupId><version>$2</version>"
  find_spark "$1" "$2" || return
  cat >"$1/pom.xml" <<POM
<project>
<modelVersion>4.0.0</modelVersion>
<groupId>raftmaster</groupId><artifactId>spark-jars</artifactId><version>1</version><packaging>pom</packaging>
<dependencyManagement><dependencies>
<dependency>$spark<artifactId>spark-parent_2.13</artifactId><type>pom</type><scope>import</scope></dependency>
</dependencies></dependencyManagement>
<dependencies><dependency>$spark<artifactId>spark-core_2.13</artifactId></dependency></dependencies>
</project>
POM
  mvn -B -q -f "$1/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
    -DincludeScope=runtime -DoutputDirectory="$1/maven" || return
  rm -f "$SPARK_HOME"/jars/{*_2.12-*,scala-*}.jar
  mv "$1"/maven/{*_2.13-*,scala-[lr]*}.jar "$SPARK_HOME/jars/" || return # scala-library, scala-reflect
  rm -r "$1/maven" "$1/pom.xml"
}

# release_version VERSION: prints the version without a leading v. It accepts those semantic versions that can also be
# the version of a Debian package and the tag of an image.
release_version() {
  local LC_ALL=C number='(0|[1-9][0-9]*)' part
  part="($number|[0-9]*[A-Za-z][0-9A-Za-z]*)"
  [[ $1 =~ ^v?$number\.$number\.$number(-$part(\.$part)*)?$ ]] ||
    die "invalid version \"$1\": it must be like 0.1.0, v0.1.0 or 0.2.0-rc.1"
  echo "${1#v}"
}

# source_commit: prints the checkout's commit, followed by "+changes" if the files differ from it. In a source tree
# without .git it prints COMMIT, which may be empty.
source_commit() {
  local commit changes
  if [[ ! -e $root/.git ]]; then
    echo "${COMMIT:-}"
    return
  fi
  commit=$(git -C "$root" rev-parse HEAD) || die "cannot read the commit of $root"
  changes=$(git -C "$root" status --porcelain --untracked-files=normal) || die "cannot read the status of $root"
  echo "$commit${changes:++changes}"
}

# release_go_environment: overrides the caller's settings that would change what Go builds.
release_go_environment() {
  export GOFLAGS='-trimpath -mod=readonly' CGO_ENABLED=0 GOAMD64=v1 GOARM64=v8.0 GOFIPS140=off GOWORK=off
  unset GOEXPERIMENT
}

build_programs() { # DIRECTORY
  mkdir -p "$1"
  (cd "$root" && go build -o "$1/" ./cmd/raftmaster ./cmd/raftctl)
}

# take_ports COUNT: sets the array ports to free ports of 127.0.0.1 below the ephemeral range. Their block stays
# locked until this script and its children have exited.
take_ports() {
  local block base
  mkdir -p "$cache/ports"
  for ((block = 0; block < 500; block++)); do
    base=$((21000 + 20 * ((block + $$) % 500)))
    exec {ports_lock}>"$cache/ports/$base.lock"
    if flock -n "$ports_lock" && mapfile -t ports < <(tool ports "$base" "$1") &&
      ((${#ports[@]} == $1)); then
      return
    fi
    exec {ports_lock}>&-
  done
  die "no $1 free ports between 21000 and 31000 on 127.0.0.1"
}

# A run is a directory with bin/, log/, data/, conf/ and the file pids, which has one "name pid start-time" per line.
# The start time tells a process from a later one with its pid. Each process or its supervisor leads a group, and its
# descendants have RAFTMASTER_RUN in their environment. No other process is ever stopped.
new_run() { # DIRECTORY
  run=$1
  mkdir -p "$run"/{log,data,conf,work,tmp}
  : >"$run/pids"
}

# spark_environment: exports the Spark environment of the run and unsets the caller's settings. Call it after
# install_spark, whose Maven may need Java's options to download.
spark_environment() {
  clear_settings SPARK_HOME PYSPARK_PYTHON
  unset JDK_JAVA_OPTIONS JAVA_TOOL_OPTIONS _JAVA_OPTIONS
  export SPARK_CONF_DIR=$run/conf SPARK_LOCAL_DIRS=$run/tmp SPARK_LOCAL_IP=127.0.0.1 SPARK_LOCAL_HOSTNAME=127.0.0.1 \
    SPARK_DAEMON_MEMORY=256m PYTHONDONTWRITEBYTECODE=1
}

# start_time PID: prints when the process started, in clock ticks since the boot. It fails if the process has ended, as
# a zombie has. The state and the start time are the fields 3 and 22 of /proc/PID/stat; see proc(5).
start_time() {
  local stat fields
  stat=$(cat "/proc/$1/stat" 2>/dev/null) || return 1
  read -ra fields <<<"${stat##*) }" # field 2 is the name, which can contain spaces
  [[ ${fields[0]} != [ZX] ]] && echo "${fields[19]}"
}

record_process() { echo "$1 $2 $(start_time "$2" || echo ended)" >>"$run/pids"; } # NAME PID

start_process() { # NAME COMMAND...
  local name=$1 pid
  shift
  setsid env RAFTMASTER_RUN="$run" "$@" </dev/null >>"$run/log/$name.log" 2>&1 &
  pid=$!
  disown "$pid" # suppress the shell's job notification
  record_process "$name" "$pid"
}

pid_of() { awk -v name="$1" '$1 == name { pid = $2 } END { print pid }' "$run/pids"; } # NAME

is_ours() { # PID: the process is running and belongs to this run
  local started
  started=$(start_time "$1") && grep -q " $1 $started\$" "$run/pids"
}

signal_groups() { # SIGNAL PID...
  local pid
  for pid in "${@:2}"; do
    if is_ours "$pid"; then kill "-$1" -- "-$pid" 2>/dev/null || true; fi
  done
}

# stop_run: sends SIGTERM to workers and applications, then to masters, and finally SIGKILL to any survivors.
stop_run() {
  local pattern pids marked _
  for pattern in '^[^m]' '^m'; do
    mapfile -t pids < <(awk -v p="$pattern" '$1 ~ p { print $2 }' "$run/pids")
    signal_groups TERM "${pids[@]}"
    for _ in {1..50}; do
      any_ours "${pids[@]}" || break
      sleep 0.1
    done
  done
  mapfile -t pids < <(awk '{ print $2 }' "$run/pids")
  signal_groups KILL "${pids[@]}"
  # The environment of a process reads as empty during an exec, so search again as long as a group has members.
  for _ in {1..20}; do
    mapfile -t marked < <(marked_pids)
    ((${#marked[@]})) || kill -0 -- "${pids[@]/#/-}" 2>/dev/null || break
    kill -KILL "${marked[@]}" 2>/dev/null || true
    sleep 0.1
  done
}

any_ours() {
  local pid
  for pid in "$@"; do is_ours "$pid" && return 0; done
  return 1
}

marked_pids() { # every process of the run, executors and Python workers too
  grep -lszxF "RAFTMASTER_RUN=$run" /proc/[0-9]*/environ | cut -d / -f 3 || true
}

masters=() webs=() rests=() # ports by master; the caller sets them before start_masters
security='' # the output of "raftctl security init", if the cluster is secured

# conf_dir ROLE: prints SPARK_CONF_DIR for masters/127.0.0.1, workers/127.0.0.1 or client.
conf_dir() { if [[ -n $security ]]; then echo "$security/$1"; else echo "$run/conf"; fi; }

# as_operator COMMAND...: runs the command with raftctl's credentials, which no process of the cluster may inherit.
as_operator() (
  unset "${!RAFTCTL_@}"
  export RAFTCTL_CONFIG=/dev/null # the caller's file describes another cluster
  # shellcheck source=/dev/null
  [[ -z $security ]] || source "$security/raftctl/env"
  "$@"
)

start_masters() { # sets cluster_url and endpoints
  local i
  cluster_url=spark://$(printf '127.0.0.1:%s,' "${masters[@]}")
  cluster_url=${cluster_url%,}
  endpoints=$(printf "http${security:+s}://127.0.0.1:%s," "${webs[@]}")
  endpoints=${endpoints%,}
  for i in "${!masters[@]}"; do start_master "$i"; done
}

# supervise NAME COMMAND...: restarts the command after a failure, as the systemd unit does, and records each pid.
supervise() {
  local run=$RAFTMASTER_RUN
  trap exit TERM # takes effect once the command has exited
  export RAFTMASTER_SUPERVISOR="a shell loop"
  until (record_process "$1" "$BASHPID" && exec "${@:2}" &>>"$run/log/$1.log"); do
    (($? != 78)) || return # the configuration is invalid
    sleep 2
  done
}

start_master() { # INDEX
  local name=master$(($1 + 1)) functions
  functions=$(declare -f supervise record_process start_time)
  start_process "$name-supervisor" bash -c "$functions; supervise \"\$@\"" supervise "$name" \
    env SPARK_CONF_DIR="$(conf_dir masters/127.0.0.1)" \
    "$run/bin/raftmaster" server --cluster "$cluster_url" --host 127.0.0.1 \
    --port "${masters[$1]}" --webui-port "${webs[$1]}" --rest-port "${rests[$1]}" \
    --data-dir "$run/data/$name" --enable-drills
}

start_worker() { # NUMBER PORT WEBPORT CORES MEMORY
  start_process "worker$1" env SPARK_CONF_DIR="$(conf_dir workers/127.0.0.1)" \
    "$SPARK_HOME/bin/spark-class" org.apache.spark.deploy.worker.Worker --host 127.0.0.1 \
    --port "$2" --webui-port "$3" --cores "$4" --memory "$5" --work-dir "$run/work/worker$1" "$cluster_url"
}

tool() { as_operator python3 "$root/scripts/python/cluster_tool.py" "$@"; }

# show_log NAME [LINES]: the tail of a process's log, to explain a failure.
show_log() {
  printf -- '----- last lines of %s\n' "$run/log/$1.log" >&2
  tail -n "${2:-15}" "$run/log/$1.log" >&2 || true
}
