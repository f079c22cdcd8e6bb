#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Starts three nodes and a VM on this machine, then kills the VM's node to demonstrate failover.
#
# usage: deploy/quickstart.sh [--dir DIR]            set everything up, show a failover, leave the cluster running
#        deploy/quickstart.sh --debian [--dir DIR]   the same with a real Debian: an image, cloud-init, its root on a volume
#        deploy/quickstart.sh --stop [--dir DIR]     stop and remove everything
#
# DIR defaults to /var/tmp/kedge-quickstart. Each node runs in its own network namespace, attached to a bridge
# through which this machine can reach the guest. The nodes download images through slirp4netns, so this machine's
# forwarding and firewall stay as they are. A second run reuses the cluster.
# Guests are emulated (no KVM needed); KEDGE_ACCEL=kvm or auto changes that.
# --programs DIR builds nothing: it uses the programs in that directory, and the guest or image in build/.
set -euo pipefail
umask 022

source_dir=$(cd "$(dirname "$0")/.." && pwd)
bin=$source_dir/build/release
dir=/var/tmp/kedge-quickstart
action=start
is_built=false
port=7443
nodes=(1 2 3)
uplink=10.89.88 # slirp4netns has the gateway at .2, and DNS at .3
vm=demo
patience=60 # seconds for the guest to count elsewhere

while [ $# -gt 0 ]; do
	case "$1" in
	--stop) action=stop ;;
	--debian) vm=debian patience=600 ;; # it boots for half a minute, or for some when the machine is busy
	--dir)
		dir=${2:?--dir needs a directory}
		shift
		;;
	--programs)
		bin=$(realpath "${2:?--programs needs a directory}") is_built=true
		shift
		;;
	-h | --help)
		sed -n '3,13s/^# \{0,1\}//p' "$0"
		exit 0
		;;
	*)
		echo "quickstart: unknown option '$1' (see --help)" >&2
		exit 2
		;;
	esac
	shift
done
dir=$(realpath -m "$dir")
marker=$dir/.kedge-quickstart
image=$source_dir/build/debian.qcow2

began=$SECONDS
say() { printf '[%2d:%02d] %s\n' $(((SECONDS - began) / 60)) $(((SECONDS - began) % 60)) "$*"; }
die() {
	echo "quickstart: $*" >&2
	exit 1
}
node_kedge() { # N ARGS...
	local n=$1
	shift
	KEDGE_DIR=$dir/n$n "$bin/kedge" "$@"
}

# Ids of our own programs that have something below a directory on their command line.
pids_below() { # DIRECTORY [PROGRAM]
	local entry argv program
	for entry in /proc/[0-9]*; do
		argv=()
		{ mapfile -d '' argv <"$entry/cmdline"; } 2>/dev/null || continue
		[ ${#argv[@]} -gt 0 ] || continue
		program=${argv[0]##*/}
		case "$program" in
		kedged | kedge-guard | kedge-spare | kedge-vol | kedge-firewall | kedge-web | busybox | slirp4netns | qemu-system-*) ;;
		*) continue ;;
		esac
		[ -z "${2:-}" ] || [ "$program" = "$2" ] || continue
		[[ " ${argv[*]}" == *"$1/"* ]] && echo "${entry#/proc/}"
	done
	return 0
}

end_all() {
	local pids
	for _ in $(seq 50); do
		mapfile -t pids < <(pids_below "$dir")
		[ ${#pids[@]} -gt 0 ] || return 0
		kill -KILL "${pids[@]}" 2>/dev/null || true
		sleep 0.1
	done
	die "cannot kill these processes: ${pids[*]}"
}

stop() {
	if [ ! -e "$marker" ]; then
		say "there is no quickstart cluster in $dir"
		return 0
	fi
	say "stopping all processes of $dir"
	end_all
	remove_network
	rm -rf "$dir"
	say "the cluster has been removed"
}

# quiet NAME COMMAND...: its output goes to a log, and to the terminal only when it fails.
quiet() {
	local log=$source_dir/build/quickstart-$1.log
	shift
	mkdir -p "$source_dir/build"
	if ! "$@" >"$log" 2>&1 </dev/null; then
		tail -n 30 "$log" >&2
		die "'$*' failed (full log: $log)"
	fi
}

wait_until() { # SECONDS WHAT COMMAND...
	local deadline=$((SECONDS + $1)) what=$2
	shift 2
	until "$@"; do
		if [ $SECONDS -ge $deadline ]; then
			die "timed out waiting until: $what (logs: $dir/n*.log)"
		fi
		sleep 0.1
	done
}

build() {
	say "checking required packages"
	"$source_dir/deploy/install-deps.sh" build run
	say "building (several minutes the first time)"
	# The settings of the preset "release", which requires newer tools than Debian's.
	quiet configure cmake -S "$source_dir" -B "$bin" -G Ninja -DCMAKE_BUILD_TYPE=Release -DCMAKE_C_FLAGS_RELEASE='-O2 -g'
	if [ -t 1 ]; then
		cmake --build "$bin" --target product
	else
		quiet build cmake --build "$bin" --target product
	fi
	if [ "$vm" = debian ]; then
		say "building a Debian image (about two minutes the first time)"
		"$source_dir/deploy/debian-image.sh" --out "$image"
	else
		say "building the demo guest from Debian's kernel and busybox"
		quiet guest "$source_dir/deploy/guest/build.sh" "$source_dir/build/guest"
	fi
}

# ---- the network: 10.88.N.0/24; .1 to .3 the nodes, .50 the guest, .254 this machine ----

tag=kq$(printf '%s' "$dir" | cksum | cut -d' ' -f1)
net() { cat "$dir/.network"; }
node_ip() { echo "$(net).$1"; }

remove_network() {
	local name
	for name in "$tag-net" "$tag-n1" "$tag-n2" "$tag-n3"; do
		[ ! -e "/run/netns/$name" ] || ip netns del "$name"
	done
	ip link del "$tag" 2>/dev/null || true
}

choose_network() {
	local i
	for i in $(seq 0 255); do
		ip -4 route show to match "10.88.$i.1" | grep -qv ^default || break
	done
	echo "10.88.$i" >"$dir/.network"
}

make_network() {
	local n
	[ -e "$dir/.network" ] || choose_network
	[ ! -e "/run/netns/$tag-net" ] || return 0
	remove_network
	ip netns add "$tag-net"
	ip -n "$tag-net" link add br0 type bridge
	ip -n "$tag-net" link set br0 up
	ip link add "$tag" type veth peer name here netns "$tag-net"
	ip -n "$tag-net" link set here master br0 up
	ip addr add "$(net).254/24" dev "$tag"
	ip link set "$tag" up
	for n in "${nodes[@]}"; do
		ip netns add "$tag-n$n"
		ip -n "$tag-net" link add "n$n" type veth peer name eth0 netns "$tag-n$n"
		ip -n "$tag-net" link set "n$n" master br0 up
		ip -n "$tag-n$n" addr add "$(node_ip "$n")/24" dev eth0
		ip -n "$tag-n$n" link set eth0 up
		ip -n "$tag-n$n" link set lo up
	done
}

has_uplink() { [ -n "$(ip -n "$tag-n$1" route show default)" ]; }
uplink_has_settled() { has_uplink "$1" || ! kill -0 "$2" 2>/dev/null; } # N PID

connect_uplink() { # N
	has_uplink "$1" && return 0
	ln -sf "/run/netns/$tag-n$1" "$dir/n$1.netns" # so that pids_below finds the process
	setsid nohup slirp4netns --configure --cidr "$uplink.0/24" --disable-host-loopback --netns-type path \
		"$dir/n$1.netns" uplink </dev/null >>"$dir/n$1.log" 2>&1 &
	disown
	wait_until 30 "n$1 has its uplink" uplink_has_settled "$1" $!
	has_uplink "$1" || say "warning: n$1 cannot download images, because slirp4netns has failed (log: $dir/n$1.log)"
}

# For a guest that asks for an address, as from the router of a shop.
serve_dhcp() {
	[ -z "$(pids_below "$dir" busybox)" ] || return 0
	cat >"$dir/dhcp.conf" <<-CONF
		start $(net).100
		end $(net).149
		max_leases 50
		interface $tag
		lease_file $dir/dhcp.leases
		pidfile $dir/dhcp.pid
		option subnet 255.255.255.0
	CONF
	touch "$dir/dhcp.leases"
	setsid nohup busybox udhcpd -f "$dir/dhcp.conf" </dev/null >>"$dir/dhcp.log" 2>&1 &
	disown
}

address() { # by whichever node runs
	local n
	for n in "${nodes[@]}"; do
		runs "$n" || continue
		node_kedge "$n" vm show "$vm" --json | json "d['vm']['answers_at'] or ''" && return
	done 2>/dev/null
}

# Anything that speaks TCP there: the demo guest's web server, or Debian's ssh.
answers() {
	local at port=80
	[ "$vm" != debian ] || port=22
	at=$(address)
	[ -n "$at" ] && (exec 3<>"/dev/tcp/$at/$port") 2>/dev/null
}

runs() { [ -n "$(pids_below "$dir/n$1" kedged)" ]; }

# Downloads, pulls and imports run as another user, who cannot enter a clone below /root.
copy_programs() {
	mkdir -p "$dir/bin"
	cp -au --remove-destination "$bin"/kedge* "$bin/ui" "$dir/bin/"
	chmod -R a+rX "$dir/bin"
	if setpriv --reuid nobody --regid nogroup --clear-groups test -x "$dir/bin/kedge-container"; then
		bin=$dir/bin
	else
		say "warning: other users cannot run programs in $dir, so catalog images, pulls and imports may fail: choose another --dir"
	fi
}

start_node() { # N
	connect_uplink "$1"
	runs "$1" && return 0
	say "starting node n$1"
	# This machine's resolver may listen only on its loopback interface.
	echo "nameserver $uplink.3" >"$dir/resolv.conf"
	# shellcheck disable=SC2016
	setsid nohup unshare --mount --propagation slave sh -c 'mount --bind "$0" /etc/resolv.conf; exec "$@"' "$dir/resolv.conf" \
		nsenter --net="/run/netns/$tag-n$1" "$bin/kedged" --config "$dir/n$1/kedge.conf" </dev/null >>"$dir/n$1.log" 2>&1 &
	disown
}

set_accel() { # N
	local conf=$dir/n$1/kedge.conf accel=${KEDGE_ACCEL:-tcg}
	sed -i '/^\[hypervisor\]/,/^\[/ s/^[;# ]*accel *=.*/accel = '"$accel"'/' "$conf"
	grep -q "^accel = $accel" "$conf" || sed -i "s/^\[hypervisor\]/&\naccel = $accel/" "$conf"
}

# Reads JSON and prints a Python expression over it, called d.
json() { python3 -c "import json, sys; d = json.load(sys.stdin); print($1)"; }
voters_up() { node_kedge 1 status --json 2>/dev/null | json "d['quorum'] and sum(n['state'] == 'up' for n in d['nodes']) or 0" 2>/dev/null; }
has_quorum() { [ "$(voters_up)" -ge "$1" ] 2>/dev/null; }

form_cluster() {
	local n token
	say "creating a cluster in $dir"
	mkdir -p "$dir"
	touch "$marker"
	copy_programs
	make_network
	"$bin/kedge" init --dir "$dir/n1" --name n1 --listen "$(node_ip 1):$port"
	set_accel 1
	start_node 1
	wait_until 30 "n1 has a quorum" has_quorum 1
	for n in 2 3; do
		token=$(node_kedge 1 token)
		say "node n$n joins with a single-use token"
		nsenter --net="/run/netns/$tag-n$n" \
			"$bin/kedge" join --dir "$dir/n$n" --name "n$n" --listen "$(node_ip "$n"):$port" "$token"
		set_accel "$n"
		start_node "$n"
	done
	touch "$dir/.formed"
}

cluster() {
	local n
	if [ -e "$dir" ] && [ ! -e "$marker" ]; then
		die "$dir exists and was not created by this script: choose another --dir"
	fi
	if [ -e "$marker" ] && [ ! -e "$dir/.formed" ]; then
		say "cleaning up after an interrupted run"
		end_all
		rm -rf "$dir"
	fi
	if [ -e "$dir/.formed" ] && [ ! -e "$dir/.network" ]; then
		die "$dir has a cluster from an earlier release; remove it first with --stop"
	fi
	if [ -e "$dir/.formed" ]; then
		say "reusing the cluster in $dir"
		copy_programs
		make_network
		for n in "${nodes[@]}"; do start_node "$n"; done
	else
		form_cluster
	fi
	wait_until 60 "three nodes are up" has_quorum 3
	wait_until 30 "their volume engines are ready" has_engines
	node_kedge 1 node ls
}

counts() { # true when the guest writes right now, wherever it is
	local before after
	before=$(cat "$dir"/n*/console/"$vm".log 2>/dev/null | wc -c)
	sleep 0.5
	after=$(cat "$dir"/n*/console/"$vm".log 2>/dev/null | wc -c)
	[ "$after" -gt "$before" ] && grep -qs '^kedge-guest .*count=' "$dir"/n*/console/"$vm".log
}

in_sync() {
	[ "$(node_kedge 1 volume show "$vm.root" --json | json "sum(r['state'] == 'in-sync' for r in d['volume']['replicas'])" 2>/dev/null)" = 2 ]
}
writes() { grep -qs '^kedge-guest .*wrote=' "$dir"/n*/console/"$vm".log; }
has_engines() { [ "$(node_kedge 1 node ls --json | json "sum(n['engine'] for n in d['nodes'])" 2>/dev/null)" = ${#nodes[@]} ]; }

demo_yaml() {
	cat <<-YAML
		kind: vm
		name: $vm
		vcpus: 1
		memory: 128MiB
		run: true
		boot: {kernel: $source_dir/build/guest/vmlinuz, initrd: $source_dir/build/guest/initrd.img, cmdline: console=ttyS0 no_timer_check quiet kedge.ip=$(net).50/24}
		disks: [{name: root, size: 256MiB, replicas: 2}]
	YAML
}

debian_yaml() {
	cat <<-YAML
		kind: vm
		name: $vm
		vcpus: 1
		memory: 512MiB
		run: true
		disks: [{name: root, size: 2GiB, replicas: 2, image: debian}]
		cloud-init: {user-data: $source_dir/deploy/guest/user-data}
	YAML
}

apply_vm() {
	"${vm}_yaml" >"$dir/$vm.yaml"
	say "kedge apply -f $dir/$vm.yaml"
	node_kedge 1 apply -f "$dir/$vm.yaml"
	say "waiting for the guest to boot and write to its disk"
	wait_until $((patience + 30)) "the guest has booted" counts
	wait_until 60 "both replicas of its disk are in sync" in_sync
	wait_until 30 "it writes" writes
	# A guest with an address of its own is silent until somebody asks it.
	[ "$vm" = debian ] || (exec 3<>"/dev/tcp/$(net).50/80") 2>/dev/null || true
	wait_until 60 "the guest is reachable" answers
	say "$vm is reachable at $(address)"
	node_kedge 1 vm ls
	node_kedge 1 volume ls
}

has_image() { [ "$(node_kedge 1 image ls --json | json "sum(i['name'] == 'debian' for i in d['images'])" 2>/dev/null)" = 1 ]; }

add_image() {
	if ! has_image; then
		say "kedge image add debian $image"
		node_kedge 1 image add debian "$image"
	fi
	node_kedge 1 image ls
}

# What cloud-init and the guest's own program said, wherever it ran.
show_console() {
	say "serial console output:"
	grep -ahE '^(cloud-init of |kedge-guest .*found=|Debian )' "$dir"/n*/console/"$vm".log | tr -d '\r' | sed 's/^/    /'
}

prove() {
	local how=()
	[ "$vm" != debian ] || how=(--in-a-file)
	"$source_dir/deploy/guest_log.py" --dir "$dir" --kedge "$bin/kedge" --vm "$vm" "${how[@]}"
}

hints() {
	cat <<-TEXT

		The cluster is still running. Try these commands:

		    export PATH=$bin:\$PATH KEDGE_DIR=$dir/n1
		    kedge status                       cluster overview
		    kedge ui                           another login link for the web UI
		    kedge vm ls                        VM state and placement
		    kedge volume ls                    volumes and their replicas
		    kedge events --follow              live event log
		    kedge vm console $vm               serial console; Ctrl-] exits
		    ping $(address)                  reach the guest over the network
		    kedge vm stop $vm; kedge vm start $vm

		To inject a fault, send SIGKILL or SIGSTOP to a kedged, kedge-guard or QEMU of $dir and watch the
		console. Run this script again for another failover. Remove everything with

		    $0 --stop$([ "$dir" = /var/tmp/kedge-quickstart ] || echo " --dir $dir")
	TEXT
}

if [ "$action" = stop ]; then
	stop
	exit 0
fi
[ "$(id -u)" -eq 0 ] || die "must run as root: the guests' QEMU is started as root here"
[ ${#dir} -le 40 ] || die "$dir is too long: the paths of Unix sockets below it would not fit (at most 40 characters)"
trap 'echo; echo "quickstart: interrupted; $0 --stop cleans up" >&2; exit 130' INT TERM
$is_built || build
cluster
serve_dhcp
[ "$vm" != debian ] || add_image
apply_vm
[ "$vm" != debian ] || show_console
say "simulating a power loss: killing all processes on the node of '$vm'"
python3 "$source_dir/deploy/show_failover.py" --dir "$dir" --kedge "$bin/kedge" --vm "$vm" --patience "$patience"
[ "$vm" != debian ] || show_console
[ "$vm" = debian ] || (exec 3<>"/dev/tcp/$(net).50/80") 2>/dev/null || true
wait_until "$patience" "the guest is reachable again" answers
say "$vm is reachable at $(address) again"
for n in "${nodes[@]}"; do start_node "$n"; done
wait_until 60 "the killed node is back" has_quorum 3
say "the killed node is back; resyncing its replica"
wait_until 60 "both replicas are in sync again" in_sync
node_kedge 1 node ls
node_kedge 1 volume ls
say "verifying that no acknowledged write was lost in the failover"
prove
hints
echo
say "open the web UI in a browser on this machine:"
node_kedge 1 ui
