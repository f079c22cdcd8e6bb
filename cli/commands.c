/* SPDX-License-Identifier: Apache-2.0
 * The commands of the core. Features add theirs through cli/feature.h. */
#include "cli/objects/apply_outcome.h"
#include "cli/vms/cdrom.h"
#include "cli/cluster/cert_manage.h"
#include "cli/command.h"
#include "cli/vms/logs.h"
#include "cli/convert.h"
#include "cli/cluster/devices.h"
#include "cli/objects/job.h"
#include "cli/cluster/placement.h"
#include "cli/cluster/power.h"
#include "cli/vms/password.h"
#include "cli/vms/screen.h"

#define ALL_HELP "--all prints every value, including internal ones, under its name in the JSON output."

const struct command core_commands[] = {
	{"init", "[--dir DIR] [--name NODE] [--listen HOST:PORT] [--zone Z] [--cluster NAME]",
	 "create a new cluster and its first node",
	 "Generates the cluster CA, the node and administrator certificates, and DIR/kedge.conf. The\n"
	 "defaults are the host name, the machine's IP address with port 7443, and the data directory\n"
	 "/var/lib/kedge, from which systemd starts the node. With another data directory, start kedged\n"
	 "yourself.\n"
	 "  kedge init --dir /srv/n1 --name n1 --listen 10.0.0.1:7443",
	 "--dir --name --listen --zone --cluster", 0, command_init},
	{"token", "[--expires 1h] [--role node|witness] [--address HOST:PORT] [--replace NODE] [--dry-run]",
	 "print a token for adding one node",
	 "The token can be used once. Treat it like a password.\n"
	 "With --replace, the machine that joins takes the name and the replicas of a dead node, which is\n"
	 "removed at that moment. The checks of kedge node remove apply.\n"
	 "A witness only votes. If it cannot connect to the nodes, specify the address at which they reach\n"
	 "it. The command then keeps running, and connects to the witness when you run kedge join there.\n"
	 "  kedge token --role witness --address 203.0.113.5:7443",
	 "--expires --role --address --replace --dry-run", PREVIEWS, command_token},
	{"join", "[--dir DIR] [--name NODE] [--listen HOST:PORT] [--zone Z] TOKEN|-", "join this machine to a cluster",
	 "The name, address and data directory have the same defaults as for kedge init.\n"
	 "  ssh n1 kedge token | kedge join -\n"
	 "With - the token is read from standard input, which keeps it out of the process list.",
	 "--dir --name --listen --zone", 1, command_join},
	{"recover", "[--skip-entry N [--force]] [--dry-run] [--yes]",
	 "continue after a majority of the voters is lost (may lose data)",
	 "Run it on one survivor, with all other survivors up. Every node that is unreachable is removed\n"
	 "permanently, and its VMs start elsewhere: if it is in fact running, they run TWICE. The command\n"
	 "lists what may be lost and prompts; --dry-run only lists it. Refused while there is a quorum.\n"
	 "--skip-entry removes no node. It discards the one change on which kedged crashes, as named by\n"
	 "kedge status. --force confirms that the unreachable nodes were off before the first crash.",
	 "--skip-entry --force --dry-run --yes", 0, command_recover},
	{"timing show", "", "show the cluster's timing profile", "", "--stale", 0, command_timing_show},
	{"timing set", "lan|wan", "change the cluster's timing profile",
	 "lan allows round trips of 150 ms, and fails over after 2.4 s. wan allows round trips of 950 ms\n"
	 "and packet loss, for a distant witness, and fails over after 20.4 s. VMs keep running.",
	 "", 1, command_timing_set},
	{"status", "[--check] [--stale]", "show the cluster's health, capacity and alerts",
	 "Responds within two seconds. Without a quorum it shows the node's local state.\n"
	 "--check is for monitoring: it prints only the alerts and exits with 0 (OK), 1 (warning), 2\n"
	 "(critical) or 3 (unknown).",
	 "--check --stale", 0, command_status},
	{"events", "[KIND[/NAME]] [--since TIME] [--until TIME] [--follow] [--limit N]", "show the event log",
	 "Prints the last 50 events, or up to 1000 with --limit. --follow continues until Ctrl-C,\n"
	 "--until or --timeout.\n"
	 "KIND/NAME, or KIND NAME, selects the object that has the name now, with its alerts. If none has,\n"
	 "it selects the deleted ones. TIME is like 8:00, 'yesterday 22:00', '2026-03-01 08:00' or 2h.\n"
	 "Two times of day mean the latest such period that has begun. --until, or --before, excludes its time.\n"
	 "  kedge events --since 18:00 --until 08:00 --limit 1000\n"
	 "  kedge events vm/web --since 2h",
	 "--since --until --before --follow --limit --stale", 1 | MAY_LACK_LAST | MAY_LACK_REST, command_events},
	{"support-bundle", "[--output FILE|-] [--stale]",
	 "collect logs and cluster state for a bug report, without secrets",
	 "Writes a .tar.gz file, by default in the current directory. It needs neither a quorum nor kedged.\n"
	 "The logs are those of this machine, so run it on each node that is involved.\n"
	 "  ssh n2 kedge support-bundle --output - >n2.tar.gz",
	 "--output --stale", 0, command_support_bundle},
	{"node ls", "[--stale]", "list the nodes",
	 "FREE MEM is the memory available for more VMs. PROVISIONED is the total size of the node's\n"
	 "replicas relative to its capacity.",
	 "--stale", 0, command_node_ls},
	{"node show", "NODE [--all]", "show the details of a node", ALL_HELP, "--stale --all", 1, command_node_show},
	{"node devices", "[NODE]", "list a node's USB and PCI hardware, for passthrough",
	 "Shows the values that a device resource needs (kedge explain device). DEVICE is the resource that\n"
	 "selects the hardware, if it is usable. NODE defaults to this machine.",
	 "", 1 | MAY_LACK_LAST, command_node_devices},
	{"node drain", "[NODE] [--deadline DURATION] [--force] [--dry-run]",
	 "move a node's VMs to other nodes, for maintenance",
	 "  kedge node drain n2 && ssh n2 reboot\n"
	 "VMs migrate live. One that cannot, or is still there after --deadline, is named, shut down and\n"
	 "started elsewhere. The drain is refused if a VM would have nowhere to run; with --force that VM\n"
	 "stays down until a node can run it. NODE defaults to this machine. The node accepts VMs again\n"
	 "after kedged restarts, or after kedge node undrain.",
	 "--force --deadline --dry-run", 1 | MAY_LACK_LAST | PREVIEWS, command_node_drain},
	{"node undrain", "[NODE]", "let a drained node accept VMs again", "", "", 1 | MAY_LACK_LAST,
	 command_node_undrain},
	{"node remove", "NODE [--yes] [--cancel] [--dry-run]", "remove a node from the cluster",
	 "A running node is emptied first: its replicas and images are rebuilt on other nodes, and it is\n"
	 "drained. The cluster continues if you interrupt the command; keep the node with --cancel.\n"
	 "A dead node's replicas are discarded and rebuilt afterwards. That is refused while a VM is placed\n"
	 "on the node, if it has the only copy of any data, or if the remaining nodes would have no quorum.\n"
	 "To reuse the machine, run kedge node reset on it and join again.",
	 "--yes --cancel --dry-run", 1 | PREVIEWS, command_node_remove},
	{"node reset", "[--dir DIR] [--force] [--yes] [--dry-run]",
	 "erase this node so that it can join again (destroys data)",
	 "Stops Kedge and its guests on this machine, then erases the node's replicas, images, keys and\n"
	 "cluster state. The configuration is saved as kedge.conf.old. Refused without --force while the\n"
	 "node is an active member of a cluster with other nodes: run kedge node remove first.\n"
	 "  kedge node reset && kedge join TOKEN",
	 "--force --yes --dry-run", PREVIEWS, command_node_reset},
	{"node fence-ack", "NODE [--yes] [--dry-run]", "confirm that a node is powered off",
	 "Normal failover does not need this. Use it before kedge volume force, for VMs that only that\n"
	 "node could run. If the node is in fact running, its VMs run TWICE.",
	 "--yes --dry-run", 1 | PREVIEWS, command_node_fence_ack},
	{"node address", "NODE IP:PORT", "give this node the new address of another node",
	 "Needed only if all nodes changed their host numbers together; see kedge site readdress. Run it on one\n"
	 "node, once for each other node. A node's own address is `listen` in its kedge.conf. For a\n"
	 "witness, it changes the address once that has led to a connection, and also accepts NAME:PORT.",
	 "", 2, command_node_address},
	{"node reboot", "NODE|--all|--cancel [--force] [--deadline 1h] [--no-wait] [--yes] [--dry-run]",
	 "drain and reboot one node, or all nodes in turn",
	 "  kedge node reboot --all\n"
	 "Each node is drained and rebooted, and must be back with all replicas in sync within --deadline,\n"
	 "before the next one begins. The first lasting problem stops the reboot. It is refused without\n"
	 "--force if a VM, an export or the quorum would be interrupted, or if a node or replica is missing.\n"
	 "The cluster continues without this command; to follow it again: kedge site power-status --wait",
	 "--all --cancel --force --deadline --no-wait --yes --dry-run", 1 | MAY_LACK_LAST | PREVIEWS,
	 command_node_reboot},
	{"node shutdown", "NODE [--force] [--deadline 1h] [--no-wait] [--yes] [--dry-run]",
	 "drain a node and power it off",
	 "It is refused as a reboot is. The node counts as down until someone powers it on, and then accepts VMs\n"
	 "again. To cancel it during the drain: kedge node reboot --cancel",
	 "--force --deadline --no-wait --yes --dry-run", 1 | PREVIEWS, command_node_shutdown},
	{"site shutdown", "[--keep-on] [--power-failure] [--deadline 5m] [--no-wait] [--yes] [--dry-run]",
	 "shut down all VMs and power off all nodes",
	 "VMs get an ACPI shutdown, the lowest priority first, and are forced off at their timeout or the\n"
	 "deadline. They start again when the nodes are powered on. A witness stays on. With --keep-on all\n"
	 "nodes do, and the VMs stay stopped until kedge site resume or a power cut.\n"
	 "--power-failure, for a UPS, records the time as unplanned downtime.",
	 "--keep-on --power-failure --deadline --no-wait --yes --dry-run", PREVIEWS, command_site_shutdown},
	{"site resume", "", "cancel a site shutdown and start the VMs again", "", "", 0, command_site_resume},
	{"site power-status", "[--wait] [--stale]", "show the current or last site shutdown or reboot",
	 "--wait follows it, and fails unless it succeeds.", "--wait --stale", 0, command_site_status},
	{"vm ls", "[--label NAME[=VALUE]] [--node NODE] [--stale]", "list the VMs",
	 "--label filters by label. If it is repeated, all labels must match.\n"
	 "  kedge vm ls --label shop=12",
	 "--stale --label --node", 0, command_vm_ls},
	{"vm logs", "NAME|--label LABEL [--service NAME] [--tail LINES] [--follow] [--node NODE]",
	 "print what a container or VM has written to its serial console",
	 "Each node keeps the output of the runs that it has hosted. By default, this shows the log from the\n"
	 "VM's current node. For a stopped VM or an empty log, it uses the previous node. --node selects a node.\n"
	 "With --label, each line begins with the name of its VM. The log has no times, so use --tail instead\n"
	 "of --since.",
	 "--label --service --tail --since --follow --node", 1 | MAY_LACK_LAST, command_vm_logs},
	{"vm show", "NAME [--all]", "show the details of a VM, with its disks and NICs", ALL_HELP, "--stale --all", 1,
	 command_vm_show},
	{"vm create",
	 "NAME --image IMAGE|--cdrom IMAGE [--windows] [--disk SIZE] [--size small] [--memory 1GiB] [--vcpus N] "
	 "[--network lan] [--ssh-key FILE] [--user NAME] [--encrypt] [--leftover-disks reuse|set-aside] "
	 "[FIELD=VALUE...] [--dry-run] [--wait]",
	 "create a VM from an image or an installer ISO",
	 "  kedge image add debian-13\n"
	 "  kedge vm create web --image debian-13 --disk 10GiB --ssh-key ~/.ssh/id_ed25519.pub\n"
	 "The SSH public key is installed for the user admin, or for --user. The disk size defaults to the\n"
	 "image's virtual size. --encrypt encrypts the disk. --dry-run prints the file for kedge apply.\n"
	 "  kedge vm create office --windows --cdrom windows --cdrom virtio --disk 80GiB\n"
	 "--cdrom can be given twice; the first drive boots while the disk is empty. The memory defaults to\n"
	 "1GiB, or 2GiB with --cdrom. --windows selects UEFI, secure boot, a TPM and devices that need no\n"
	 "drivers, and defaults to 2 vCPUs, 4GiB of memory and a disk of 64GiB. The VM's node answers the\n"
	 "installer's \"Press any key to boot from CD\".\n"
	 "Other fields are given as for kedge vm set, such as ha.priority=200 or --firmware uefi.",
	 "--image --cdrom --windows --disk --size --memory --vcpus --network --ssh-key --user --encrypt --dry-run "
	 "--leftover-disks --wait",
	 MAY_LACK_REST, command_vm_create},
	{"vm set", "NAME...|--label LABEL FIELD=VALUE... [--dry-run] [--wait]", "change fields of a VM",
	 "  kedge vm set web memory=2GiB vcpus=2\n"
	 "  kedge vm set web --memory 2GiB --protect\n"
	 "  kedge vm set web disks.root.size=20GiB labels.shop=12 'networks=[lan, back]'\n"
	 "All changes are applied together. A list item is selected by its name or its index, from 0. An\n"
	 "empty value removes the field, as if it were omitted from a file. kedge explain vm lists the\n"
	 "fields. A list of single values needs no brackets. For a secret or a text of several lines, the\n"
	 "value - reads standard input.",
	 "--label --dry-run --wait", MAY_LACK_REST | FOR_EACH, command_set},
	{"vm disk", "add VM DISK [--size SIZE] [FIELD=VALUE...] | rm VM DISK | ls VM [--dry-run] [--wait]",
	 "add, detach or list disks",
	 "  kedge vm disk add web data --size 20GiB replicas=3\n"
	 "  kedge vm disk add web old volume=books\n"
	 "A detached disk remains as a volume. kedge explain vm.disks lists the fields.",
	 "--size --leftover-disks --dry-run --wait", MAY_LACK_REST, command_vm_disk},
	{"vm nic", "add VM NETWORK [FIELD=VALUE...] | rm VM NETWORK|INDEX | ls VM [--dry-run] [--wait]",
	 "add, remove or list NICs",
	 "  kedge vm nic add web back address=10.1.0.5/24\n"
	 "The other NICs keep their addresses. kedge explain vm.networks lists the fields.",
	 "--dry-run --wait", MAY_LACK_REST, command_vm_nic},
	{"vm firewall",
	 "add VM FIELD=VALUE... [--before INDEX] | rm VM INDEX|FIELD=VALUE... | ls VM [--dry-run] [--wait]",
	 "add, remove or list firewall rules",
	 "  kedge vm firewall add web from=10.0.0.0/8 ports=22,443\n"
	 "  kedge vm firewall add web to=192.168.0.0/16 deny=true --before 0\n"
	 "  kedge vm firewall rm web from=any\n"
	 "The first matching rule decides. A rule that allows a from blocks all other inbound connections, and\n"
	 "one that allows a to all other outbound ones. rm must match exactly one rule.",
	 "--before --dry-run --wait", MAY_LACK_REST, command_vm_firewall},
	{"vm insert", "NAME IMAGE [--dry-run]", "put an ISO image into a VM's CD-ROM drive",
	 "Uses the first empty drive, or else replaces the medium in the first drive. A running guest sees\n"
	 "the change immediately. A VM without a drive gets one at its next start.",
	 "--dry-run", 2, command_vm_insert},
	{"vm eject", "NAME [IMAGE] [--dry-run]", "empty a VM's CD-ROM drives, or the one that holds IMAGE",
	 "The medium is removed even if the guest has locked the drive.", "--dry-run", 2 | MAY_LACK_LAST,
	 command_vm_eject},
	{"vm start", "NAME...|--label LABEL [--cdrom IMAGE] [--wait]", "start a VM",
	 "--cdrom boots it once from an ISO image, such as a rescue system. When that reboots or powers off,\n"
	 "the VM boots from its disk.",
	 "--label --cdrom --wait", 1 | FOR_EACH | WAITS_LAST, command_vm_start},
	{"vm stop", "NAME...|--label LABEL [--shutdown-timeout TIME] [--wait] [--dry-run]",
	 "shut a VM down; it stays stopped",
	 "Sends an ACPI shutdown. The VM is forced off after its shutdown-timeout, or that of the option.",
	 "--label --shutdown-timeout --wait --dry-run", 1 | FOR_EACH | WAITS_LAST | PREVIEWS, command_vm_stop},
	{"vm kill", "NAME...|--label LABEL [--wait] [--dry-run]", "force a VM off; it stays stopped", "",
	 "--label --wait --dry-run", 1 | FOR_EACH | WAITS_LAST | PREVIEWS, command_vm_kill},
	{"vm restart", "NAME...|--label LABEL [--hard] [--cdrom IMAGE] [--shutdown-timeout TIME] [--wait] [--dry-run]",
	 "shut a VM down and start it again",
	 "--hard forces the VM off instead of sending an ACPI shutdown. With --wait, VMs restart one after\n"
	 "the other, until one fails to become ready. --cdrom is as for kedge vm start.",
	 "--label --hard --cdrom --shutdown-timeout --wait --dry-run", 1 | FOR_EACH | PREVIEWS, command_vm_restart},
	{"vm move", "NAME...|--label LABEL [--to NODE] [--deadline DURATION] [--no-wait] [--cancel] [--dry-run]",
	 "migrate a running VM to another node",
	 "  kedge vm move web --to n2\n"
	 "The guest keeps running, except for a brief pause. A target without a replica of its disks gets\n"
	 "one first. If the copy makes no progress or exceeds --deadline, or anything fails, the guest stays\n"
	 "where it is and kedge exits with 1. Ctrl-C only stops waiting; --cancel ends the move.",
	 "--label --to --deadline --wait --no-wait --cancel --dry-run", 1 | FOR_EACH | PREVIEWS, command_vm_move},
	{"vm explain", "NAME", "show which nodes can run a VM, and where it would fail over", "", "", 1,
	 command_vm_explain},
	{"vm rm", "NAME...|--label LABEL [--dry-run] [--wait]", "delete a VM; its disks remain as volumes",
	 "kedge vm undelete brings it back. Snapshots remain too. To free the space, use kedge vm erase.",
	 "--label --dry-run --wait", 1 | FOR_EACH, command_rm},
	{"vm screen", "VM", "serve a VM's graphical console on a local VNC port",
	 "Prints an address such as vnc://127.0.0.1:5900 for any VNC viewer, and runs until Ctrl-C. Only\n"
	 "your own user can connect. After a failover, connect the viewer again.",
	 "", 1, command_vm_screen},
	{"vm screenshot", "VM [--output FILE|-]", "save a VM's graphical console as a PNG file",
	 "The default file is VM.png.", "--output", 1, command_vm_screenshot},
	{"vm ssh", "NAME [--user NAME] [-- COMMAND...]", "log in to a VM with SSH",
	 "  kedge vm ssh web\n"
	 "  kedge vm ssh web -- ls -l /var\n"
	 "Looks up the VM's IP address and user, then runs ssh. --timeout limits connecting, not the\n"
	 "session.",
	 "--user", MAY_LACK_REST, command_vm_ssh},
	{"vm password", "NAME [--user NAME] [--ssh-key FILE]", "set a password in a guest, or add an SSH key",
	 "  kedge vm password web --user root\n"
	 "  kedge vm password web --ssh-key ~/.ssh/id_ed25519.pub\n"
	 "The guest needs qemu-guest-agent. The password is read from the terminal or from standard input, and\n"
	 "Kedge does not store it. The default user is that of the VM's login, or else root or Administrator.",
	 "--user --ssh-key", 1, command_vm_password},
	{"vm exec", "NAME [-i|-it] [--user USER] [--service NAME] -- COMMAND...", "run a command in a VM or container",
	 "  kedge vm exec web -- sh -c 'df -h / | tail -1'\n"
	 "  kedge vm exec shop-db -it --user postgres -- psql\n"
	 "kedge exits with the command's exit code. The guest needs no network.\n"
	 "A VM needs qemu-guest-agent. The command runs as root without standard input, and keeps running\n"
	 "after Ctrl-C or --timeout.\n"
	 "In a container, it has the program's environment and user, or --user. -i passes standard input, and\n"
	 "-it a terminal. Ctrl-C and --timeout send it a signal. --service selects one of several services.\n"
	 "A stopped or crashing container boots without its program meanwhile.",
	 "-i -t -it --user --service", MAY_LACK_REST, command_vm_exec},
	{"vm cp", "FILE|- VM:PATH | VM:PATH FILE|- [--user USER] [--service NAME] [--dry-run]",
	 "copy a file to or from a VM or container",
	 "  kedge vm cp nginx.conf web:/etc/nginx/\n"
	 "  kedge vm cp web:/var/log/syslog .\n"
	 "A VM needs qemu-guest-agent, but no network; use SSH for large files. A local file is\n"
	 "replaced only by a complete copy. A file in the guest is overwritten in place. In a container, the\n"
	 "program's user reads or writes it, unless --user names another, such as root. A stopped or crashing\n"
	 "container boots without its program meanwhile.",
	 "--user --service --dry-run", 2 | PREVIEWS, command_vm_cp},
	{"vm console", "NAME", "connect to the serial console of a VM",
	 "Starts with the most recent output. Ctrl-] or --timeout disconnects. Several clients can be\n"
	 "connected. Piped input is sent to the guest:\n"
	 "  echo reboot | kedge vm console till-7",
	 "", 1, command_vm_console},
	{"import",
	 "FILE|URL [DISK...] [--name NAME] [--network NAME[,NAME...]|none] [--pool POOL] "
	 "[--replicas N] [--memory SIZE] [--vcpus N] [--force] [--configuration ID] "
	 "[--fingerprint SHA256] [--encrypt|--decrypt] [--output DIRECTORY] [--dry-run] [--yes] "
	 "[--parameters FILE] [--image NAME] [--address IP] [--override FILE[,FILE...]] [--env-file FILE] "
	 "[--profile NAME[,NAME...]] [--rollout NAME] [--restart] [--unmount]",
	 "create VMs from another hypervisor, disks, Azure or Compose",
	 "  kedge import appliance.ova\n"
	 "  kedge import esxi://root@esx1/office\n"
	 "  kedge import proxmox://root@pve1/100\n"
	 "  kedge import 100.conf /dev/pve/vm-100-disk-0 --pool hdd\n"
	 "FILE is an OVA, an OVF or VMX file, a .conf or a .vma backup of Proxmox VE, the XML of a libvirt\n"
	 "domain, the directory of a Hyper-V export, or a disk. Name the disks that are not next to it.\n"
	 "For a .conf or .xml, diskN=PATH supplies a disk, and diskN=FORMAT:PATH also states its format.\n"
	 "diskN=none leaves a disk out, and --pool also takes items such as disk1=hdd, with commas.\n"
	 "proxmox://[USER@]HOST/ID and libvirt://[USER@]HOST/NAME move a running VM over SSH: its disks are\n"
	 "copied, and after a second prompt it is shut down there and started here.\n"
	 "--memory and --vcpus change the size. --force replaces the volumes of an import that was cut off.\n"
	 "Shows what it will create and what it leaves out, and prompts. The VMs are stopped. --network\n"
	 "names the networks of the NICs in order, or by their source, as in vmbr0=lan,vmbr1=dmz. The default\n"
	 "is lan, for a source with a single network. --configuration selects an OVF deployment option.\n"
	 "--dry-run prints the VM documents, and needs neither disks nor a cluster.\n"
	 "For ESXi or vCenter, the VM must be off. The password is read from the terminal or from standard\n"
	 "input, and --fingerprint accepts a self-signed certificate. The volumes are encrypted if Kedge\n"
	 "exported the OVA from encrypted ones; --encrypt and --decrypt override that. --output only converts: it\n"
	 "writes vms.yaml and a qcow2 image of each disk into a directory.\n"
	 "  kedge import azuredeploy.json --parameters azuredeploy.parameters.json\n"
	 "An Azure template is only converted: the documents are printed, or written with --output. --image\n"
	 "replaces the images of the OS disks. Load balancers get consecutive addresses from --address.\n"
	 "  kedge import compose.yaml --address 192.168.1.80\n"
	 "A Compose file, or its directory, becomes a running container for each service. Its ports are\n"
	 "published on --address. --name names the stack. Import it again to update the stack: --restart\n"
	 "restarts the changed services in order. In a conflict, the source wins with --overwrite SERVICE:/PATH.\n"
	 "--data VOLUME=SOURCE fills a new volume from a directory or a tar file, and may be repeated.\n"
	 "--unmount accepts that a volume is no longer mounted. With --output, --force replaces vms.yaml.\n"
	 "--rollout makes the stack a rollout of this hub, with its mounted files and secrets.",
	 "--rollout --data --restart --unmount --overwrite --parameters --image --address --override --env-file "
	 "--profile "
	 "--name --network --configuration --fingerprint --encrypt --decrypt --output --dry-run --yes "
	 "--pool --replicas --memory --vcpus --force",
	 1 | MAY_LACK_REST, command_import},
	{"export", "VM --output FILE [--disk NAME] [--freeze|--crash-consistent] [--force] [--decrypt]",
	 "write a VM for libvirt, Proxmox VE or VMware, or one disk to a file",
	 "  kedge export web --output web.xml\n"
	 "An .xml for libvirt and an ID.conf for Proxmox VE keep the VM's devices and identity, and get qcow2\n"
	 "disks next to them. An .ova has SATA and E1000 devices.\n"
	 "For one disk, FILE ends in .qcow2, .vmdk, .vhdx or .vhd; a .vhd is fixed and aligned for Azure. The VM may\n"
	 "be running: all disks are read as of one instant, for which the guest is frozen as for kedge backup\n"
	 "run. --disk selects one disk. --force replaces FILE. FILE is never encrypted, so encrypted disks\n"
	 "require --decrypt.",
	 "--output --disk --freeze --crash-consistent --force --decrypt", 1, command_export},
	{"volume ls", "[--label NAME[=VALUE]] [--stale]", "list the volumes and their replicas",
	 "--label filters by label. If it is repeated, all labels must match.", "--stale --label", 0,
	 command_volume_ls},
	{"volume show", "NAME [--all]", "show the details of a volume", ALL_HELP, "--stale --all", 1,
	 command_volume_show},
	{"volume attach", "NAME VM [--owner OWNER] [--wait]", "attach a volume to a VM, outside the VM's document",
	 "The VM needs a free slot (kedge explain vm.volume-slots). Applying its document leaves the volume\n"
	 "attached, and its backups do not include it. --wait waits until the running guest has the disk.",
	 "--owner --wait", 2, command_volume_attach},
	{"volume detach", "NAME [--owner OWNER] [--yes] [--dry-run] [--wait]", "end the attachment of a volume",
	 "Unmount it in the guest first. With --owner, an attachment of another owner is refused.",
	 "--owner --yes --dry-run --wait", 1 | PREVIEWS, command_volume_detach},
	{"volume export", "NAME --node NODE [--wait]", "export a volume over NBD on one node",
	 "The export NAME is served on that node's socket DIR/run/nbd.sock:\n"
	 "  nbdinfo \"nbd+unix:///NAME?socket=DIR/run/nbd.sock\"",
	 "--node --wait", 1, command_volume_export},
	{"volume unexport", "NAME [--dry-run]", "stop an NBD export and disconnect its clients",
	 "It waits until the node has released the volume, and warns after 5 s or --timeout.", "--dry-run",
	 1 | PREVIEWS, command_volume_unexport},
	{"volume wait-sync", "NAME...|--label LABEL", "wait until all replicas of a volume are in sync",
	 "Replicas resync automatically. This command only shows the progress.", "--label", 1 | FOR_EACH,
	 command_volume_resync},
	{"volume verify", "NAME...|--label LABEL [--primary-wins] [--accept-data-loss] [--dry-run]",
	 "scrub a volume: compare its replicas and repair them",
	 "Bad blocks are found by checksum or by majority, and repaired. If neither decides, --primary-wins\n"
	 "selects the primary's data. If no replica can read a block, --accept-data-loss overwrites its\n"
	 "unreadable sectors with zeroes, and accepts those that only fail their checksums.\n"
	 "The command fails if blocks remain unreadable or in conflict.",
	 "--label --primary-wins --accept-data-loss --dry-run", 1 | FOR_EACH | PREVIEWS, command_volume_verify},
	{"volume force", "NAME --node NODE --accept-data-loss [--yes] [--dry-run]",
	 "choose the replica to continue with (discards data)",
	 "Use this when every in-sync replica is permanently lost; if its disk has survived, use kedge pool\n"
	 "import instead. It shows what would be lost and asks for confirmation. For a VM's disk, first confirm\n"
	 "that the VM's node is off: kedge node fence-ack NODE.\n"
	 "A replica that returns later is kept. Run the command again with that replica's node to switch\n"
	 "to it, or with the primary's node to discard it.",
	 "--node --accept-data-loss --yes --dry-run", 1 | PREVIEWS, command_volume_force},
	{"volume rm", "NAME...|--label LABEL [--dry-run] [--wait]", "delete a volume and its data", "",
	 "--label --dry-run --wait", 1 | FOR_EACH, command_rm},
	{"image add", "NAME [FILE|URL|-] [--copies N] [--mirror URL] [--sha256 SUM] [--download WHERE] [--detach]",
	 "add a disk image",
	 "Accepts raw images and qcow2 images without a backing file, also compressed with gzip, xz, zstd\n"
	 "or bzip2. With - it reads standard input. The image is validated and stored on two nodes, or on\n"
	 "N. To replace an image, remove it first. A local VMDK, VHDX, VHD or VDI is converted to qcow2.\n"
	 "--sha256 verifies the source before decompression. With it, the cluster downloads an admin's URL\n"
	 "itself, as a job; --detach does not wait for the job. Otherwise this machine downloads the URL.\n"
	 "--download cluster or --download client forces the choice.\n"
	 "Without a source, NAME is one of kedge image catalog; --mirror names a copy of its directory.\n"
	 "  kedge image add debian-13 debian-13-genericcloud-amd64.qcow2",
	 "--copies --sha256 --download --detach --mirror", 2 | MAY_LACK_LAST, command_image_add},
	{"image ls", "[--stale]", "list the images and the nodes that store them", "", "--stale", 0, command_image_ls},
	{"image show", "NAME [--stale]", "show an image", "", "--stale", 1, command_image_show},
	{"image rm", "NAME... [--dry-run]", "remove an image", "Volumes created from the image are unaffected.",
	 "--dry-run", 1 | FOR_EACH | ERASES | PREVIEWS, command_image_rm},
	{"job ls", "[--stale]", "list the background jobs", "", "--stale", 0, command_job_ls},
	{"job show", "JOB [--wait] [--stale]", "show a job",
	 "--wait waits for the job to finish, and fails unless it succeeds.", "--wait --stale", 1, command_job_show},
	{"job cancel", "JOB... [--dry-run]", "cancel a job", "Cancelling a failed job clears its alert.", "--dry-run",
	 1 | FOR_EACH | PREVIEWS, command_job_cancel},
	{"network ls", "[--stale]", "list the networks available to VMs",
	 "\"lan\" is the network on the interface that has the node's IP address. To define others, see\n"
	 "kedge explain network.",
	 "--stale", 0, command_network_ls},
	{"capacity", "[--forecast]", "show free capacity, and what the failure of each node or zone would cost",
	 "--forecast predicts the use of CPUs, memory and disks for up to 30 days instead.", "--forecast", 0,
	 command_capacity},
	{"simulate fail", "NODE|ZONE...", "predict what happens to the VMs if nodes or zones fail",
	 "  kedge simulate fail n1 n2\n"
	 "Changes nothing. Write zone:NAME for a zone that has the name of a node.",
	 "", MAY_LACK_REST, command_simulate_fail},
	{"apply", "-f FILE|DIRECTORY|- [--merge] [--leftover-disks refuse|reuse|set-aside] [--dry-run] [--wait]",
	 "create or update resources from a YAML file, atomically",
	 "  kind: vm\n"
	 "  name: till-7\n"
	 "  vcpus: 2\n"
	 "  memory: 512MiB\n"
	 "  disks: [{name: root, size: 4GiB, replicas: 2, image: debian-13}]\n"
	 "  cloud-init: {user-data: ./user-data}\n"
	 "  ---\n"
	 "  kind: volume\n"
	 "  name: scratch\n"
	 "  size: 1GiB\n"
	 "Paths are relative to the YAML file; the files are uploaded to the cluster. A disk that is no\n"
	 "longer listed is detached and remains as a volume. On a terminal, or with --wait, the command\n"
	 "returns when the VMs are running. Ctrl-C stops waiting but does not undo the change.\n"
	 "With --merge, existing resources keep the fields and disks that the file omits. Mappings are\n"
	 "merged by key, disks by name, and other lists are replaced. An empty value removes a field.\n"
	 "A VM with an image or a CD-ROM is refused if a deleted VM has left disks under its name.\n"
	 "--leftover-disks reuse attaches them with their data; set-aside renames them to NAME-oldN.",
	 "-f --merge --leftover-disks --dry-run --wait", 0, command_apply},
	{"validate", "-f FILE|DIRECTORY|-", "check resource files without a cluster",
	 "A directory is read by the rules of a source. References, roles and capacity are checked\n"
	 "only by kedge diff.",
	 "-f", 0, command_validate},
	{"diff", "-f FILE|DIRECTORY|- [--leftover-disks reuse|set-aside]", "show what apply would change",
	 "Exits with 0 (no changes), 2 (changes) or 1 (error).", "-f --leftover-disks", 0, command_diff},
	{"list", "[KIND]", "list the resources of one kind (default: vm)", "Same as kedge KIND ls.", "--stale --label",
	 1 | MAY_LACK_LAST, command_list},
	{"get", "KIND [NAME]", "print resources as YAML",
	 "  kedge get vm till-7 >till-7.yaml\n"
	 "  kedge get all >site.yaml\n"
	 "The kind all stands for every kind that you may read.\n"
	 "A value shown as (kept) stays unchanged when the file is applied.",
	 "--stale", 2 | MAY_LACK_LAST, command_get},
	{"edit", "KIND NAME [--dry-run] [--wait]", "edit a resource in a text editor and apply it",
	 "Uses VISUAL, EDITOR or vi. An unchanged or empty file cancels the edit. If the result is\n"
	 "invalid, or the resource was changed in the meantime, nothing is applied and the edited file is\n"
	 "kept. Paths are relative to the current directory.",
	 "--dry-run --wait", 2, command_edit},
	{"delete", "KIND NAME [--dry-run]", "delete a resource",
	 "Deleting a volume erases its data. The disks of a deleted VM remain as volumes named VM.DISK.", "--dry-run",
	 2, command_delete},
	{"wait", "KIND NAME", "wait until a resource is in effect and healthy",
	 "Fails if waiting cannot help, as for a VM that needs a restart.", "", 2, command_wait_ready},
	{"explain", "[PATH]", "describe the fields of a resource",
	 "  kedge explain vm\n"
	 "  kedge explain vm.disks.size\n"
	 "Without PATH it lists the kinds. --json prints the schema.",
	 "", 1 | MAY_LACK_LAST, command_explain},
	{"schema", "", "print the JSON Schema of resource files",
	 "  kedge schema >kedge.schema.json\n"
	 "For editors that use the YAML language server, start each file with:\n"
	 "  # yaml-language-server: $schema=kedge.schema.json",
	 "", 0, command_schema},
	{"cert issue", "NAME [--role viewer|auditor|operator|admin] [--expires 365d] [--output FILE|-]",
	 "create a context file for remote access",
	 "  kedge cert issue otto --role operator    # on a node; writes otto.kedge\n"
	 "  kedge vm ls --context otto.kedge         # on the other computer\n"
	 "A viewer has read-only access, an operator can also change VMs and volumes, and an admin has\n"
	 "full access. An auditor is a viewer who also reads the audit trail and who has access.",
	 "--role --expires --output", 1, command_cert_issue},
	{"cert ls", "[--stale]", "list the CA and the certificates of members and users",
	 "Certificates that an earlier release issued are not listed, but can be revoked.", "--stale", 0,
	 command_cert_ls},
	{"cert revoke", "[ID] [--name NAME] [-f FILE] [--dry-run]",
	 "revoke a user's certificate, and end its connections",
	 "  kedge cert revoke --name otto\n"
	 "Specify an ID from kedge cert ls, a context file or PEM certificate, or a name. A name revokes\n"
	 "all its existing certificates, including unlisted ones; those that you issue later are valid.",
	 "--name -f --dry-run", 1 | MAY_LACK_LAST | PREVIEWS, command_cert_revoke},
	{"cert rotate-ca", "[--force] [--no-wait] [--yes] [--dry-run]",
	 "replace the cluster's CA while VMs keep running",
	 "Remove any stolen node first. All context files and join tokens stop working immediately, so you\n"
	 "need access to a node afterwards. --force proceeds although members are down; they get the new CA\n"
	 "when they return.",
	 "--force --no-wait --yes --dry-run", PREVIEWS, command_cert_rotate_ca},
	{"cert pin", "NODE -f FILE", "readmit an unpinned member that missed a CA rotation",
	 "FILE is a copy of the member's pki/node.crt. Only a member that has not been connected since the\n"
	 "upgrade to this release, or since it joined, needs this.",
	 "-f", 1, command_cert_pin},
	{"project ls", "[--label NAME[=VALUE]] [--stale]", "list the projects with their usage and quotas",
	 "To define one, apply a document of the kind project (kedge explain project). To give somebody a\n"
	 "role in it, add --project to kedge cert issue, kedge user password or kedge user token.",
	 "--label --stale", 0, command_project_ls},
	{"project show", "NAME [--stale]", "show a project's usage, quotas and shared objects", "", "--stale", 1,
	 command_project_show},
	{"context add", "NAME FILE [--force]", "save a context file under a name",
	 "  kedge context add shop-12 otto.kedge\n"
	 "  kedge status --context shop-12\n"
	 "Copies the addresses, certificates and key to ~/.config/kedge/contexts, or below\n"
	 "XDG_CONFIG_HOME. --force replaces an existing context.",
	 "--force", 2, command_context_add},
	{"context ls", "", "list the saved contexts", "", "", 0, command_context_ls},
	{"context use", "NAME", "select the default context",
	 "The context \"local\" is the node on this machine. The order of precedence is --context, --dir,\n"
	 "KEDGE_DIR, KEDGE_CONTEXT, then this default. init, join and node reset always act on this\n"
	 "machine.",
	 "", 1, command_context_use},
	{"context rm", "NAME [--dry-run]", "delete a saved context", "", "--dry-run", 1 | PREVIEWS, command_context_rm},
	{"version", "", "print the version of this program",
	 "kedge node show NODE prints the versions that a node runs.", "", 0, command_version},
	{"completion", "[bash|zsh]", "print a shell completion script",
	 "The Debian package installs both. Otherwise:\n"
	 "  source <(kedge completion bash)    # in ~/.bashrc\n"
	 "  source <(kedge completion zsh)     # in ~/.zshrc, after compinit\n"
	 "The scripts also complete the names of objects, for which they run kedge completion names KIND.",
	 "", 2 | MAY_LACK_LAST | MAY_LACK_REST, command_completion},
	{"manual", "[man|markdown]", "print the command reference", "  kedge manual | man -l -", "", 1 | MAY_LACK_LAST,
	 command_manual},
	{0},
};
