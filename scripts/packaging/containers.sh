#!/usr/bin/env bash
# Shell functions shared by with-engine and with-kubernetes.
# shellcheck source=scripts/lib.sh disable=SC2034
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

files=$cache/containers
packaging=$root/scripts/packaging
go_image=$(sed -n 's/^ARG GO_IMAGE=//p' "$packaging/Containerfile")
spark_image=$(sed -n 's/^ARG SPARK_IMAGE=//p' "$packaging/Containerfile")

# begin_run creates the directory $temp, and takes $lock, which the caller releases once it has filled the cache.
begin_run() {
  mkdir -p "$files"
  exec {lock}>"$files/lock"
  flock "$lock"
  temp=$(mktemp -d "$files/run.XXXXXX") # not in TMPDIR, which may be memory
  trap 'rm -rf "$temp"' EXIT
}

# need_tools PROGRAM...: takes the programs from the PATH, or else from conda-forge.
need_tools() {
  # Later versions of Compose need a newer engine than that of Debian 12, and the buildx plug-in.
  local packages=('docker-compose<2.37' kubernetes-helm kubernetes-{client,server,node}'=1.34' etcd coredns)
  PATH=$files/tools/bin:$PATH
  type -P "$@" >/dev/null && return
  command -v micromamba >/dev/null ||
    die "These programs must be on the PATH: $*" "Install micromamba, or these packages of conda-forge: ${packages[*]}"
  info "installing ${packages[*]} into $files/tools"
  rm -rf "$files/tools"
  micromamba create --quiet --yes --prefix "$files/tools" --override-channels --channel conda-forge "${packages[@]}" ||
    die "micromamba could not install ${packages[*]}"
}

# unpack NAME ARGUMENT...: unpacks into $files/NAME what "apt-get install ARGUMENT..." would install, once.
unpack() {
  local dir=$files/$1 deb
  shift
  [[ -d $dir ]] && return
  command -v apt-get >/dev/null || die "This test needs apt-get, to download $*"
  info "unpacking Debian packages into $dir"
  rm -rf "$dir.tmp"
  mkdir -p "$dir.tmp/debs/partial" "$dir.tmp/root"
  as_root apt-get update -qq </dev/null || info "apt-get update has failed; using the package lists as they are"
  apt-get install -qq --download-only --no-install-recommends -o Debug::NoLocking=1 -o APT::Sandbox::User=root \
    -o Dir::Cache::archives="$dir.tmp/debs" "$@" </dev/null || die "apt-get could not download $*"
  for deb in "$dir.tmp"/debs/*.deb; do
    [[ ! -e $deb ]] || dpkg-deb --extract "$deb" "$dir.tmp/root"
  done
  mv "$dir.tmp/root" "$dir"
  rm -rf "$dir.tmp"
}

# isolate COMMAND...: runs the command as process 1 of new namespaces, and removes all that it leaves behind. It sees
# only a new control group, so its containers stay under the limits of the caller.
isolate() {
  local hierarchy
  hierarchy=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) ||
    die "This test needs a mounted cgroup2 file system."
  group=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/raftmaster-test-$$
  trap 'remove_group "$group"; rm -rf "$temp"' EXIT
  (exec_in_group "$group" "$@")
}

exec_in_group() { # GROUP COMMAND...
  mkdir "$1"
  echo 0 >"$1/cgroup.procs"
  exec unshare --net --mount --uts --pid --cgroup --mount-proc --kill-child "${@:2}"
}

# remove_group GROUP: kills the first process of the group's namespaces, and with it all others.
remove_group() {
  while grep -q 'populated 1' "$1/cgroup.events"; do
    xargs -r kill -KILL <"$1/cgroup.procs" 2>/dev/null || true
    sleep 0.1
  done
  find "$1" -depth -type d -delete
}

# set_up_namespaces is the first step in new namespaces.
set_up_namespaces() {
  mount -t sysfs sysfs /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  mount -t tmpfs tmpfs /run
  unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
}

# discard_writes DIRECTORY...: keeps changes to the directories inside this mount namespace.
discard_writes() {
  local dir
  for dir in "$@"; do
    mkdir -p "/run$dir" "/run$dir.work"
    mount -t overlay -o "lowerdir=$dir,upperdir=/run$dir,workdir=/run$dir.work" overlay "$dir"
  done
}
