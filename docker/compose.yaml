# The base service of all nodes: a container that runs systemd. The generated file of an environment
# extends it, and adds the image, the hostname and the networks:
#   extends: {file: .../docker/compose.yaml, service: node}
# It works on hosts with cgroup v1 and v2: see boot.sh in the image.
services:
  node:
    image: ${NODE_IMAGE:-redis-ha-node}
    pull_policy: never
    restart: "no"
    # systemd is process 1
    init: false
    stop_signal: SIGRTMIN+3
    stop_grace_period: 20s
    # a cgroup namespace for each node
    cgroup: private
    tmpfs: [/run:exec, /run/lock, "/tmp:exec,mode=1777"]
    # SYS_ADMIN: mount namespaces of sandboxed units
    # NET_ADMIN: nftables in drills
    # SYS_PTRACE: a drill that fills the disk enters the mount namespace of Redis
    cap_add: [SYS_ADMIN, NET_ADMIN, SYS_PTRACE]
    # the default profiles and the label of SELinux forbid the mounts of systemd
    security_opt: [seccomp=unconfined, apparmor=unconfined, label=disable]
