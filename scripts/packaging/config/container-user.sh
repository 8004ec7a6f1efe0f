#!/usr/bin/env bash
# The worker image's BASH_ENV, which its entry point and Spark's scripts read. Hadoop's login fails for a user ID
# without a name, so this gives it one through nss_wrapper, which is part of Spark's image.
if ! getent passwd "$UID" >/dev/null && NSS_WRAPPER_PASSWD=$(mktemp); then
  echo "spark:x:$UID:$(id -g)::/nonexistent:/bin/sh" >"$NSS_WRAPPER_PASSWD"
  export NSS_WRAPPER_PASSWD NSS_WRAPPER_GROUP=/etc/group LD_PRELOAD=libnss_wrapper.so${LD_PRELOAD:+:$LD_PRELOAD}
fi
