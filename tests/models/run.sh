#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Build the models of the protocols and explore them, each with a planted mistake that it must find.
#
# usage: tests/models/run.sh          within a minute
#        tests/models/run.sh --long   larger bounds, the random walks, and every mistake of the lease protocol: half an hour, 6 GB
set -eu
cd "$(dirname "$0")"
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM
passed=0 failed=0

build() { # NAME FLAGS
	name=$1
	shift
	"${CXX:-c++}" -O2 -std=c++23 "$@" -o "$dir/$name" "$name.cpp"
}

run() { # WANTED-EXIT PROGRAM OPTIONS: 0 the protocol holds, 1 the mistake is found
	wanted=$1 rc=0
	shift
	(cd "$dir" && "./$@") >"$dir/out" 2>&1 || rc=$?
	if [ "$rc" -eq "$wanted" ]; then
		passed=$((passed + 1))
		echo "ok      $*"
	else
		failed=$((failed + 1))
		echo "FAILED  $* (exit code $rc, not $wanted)"
		cat "$dir/out"
	fi
}

build lease_model
build members_model -pthread
build recover_model
build repair_model
build hole_model
build fetch_model
build checksum_model
build seal_model
build snapshot_model
build catch_up_model
build shadow_model
build kept_model
build import_model
build restored_model
build collector_model
build ledger_model
build rotation_model
build site_model
build site_delta_model
build handshake_model
build migration_model
build prepared_model
build claim_model
build move_model
build timing_model
build quiet_model
build departure_model
build sole_voter_model
build holder_model
build update_model
build view_model
build volume_model -DMEV=6 # above the bound E: a state has room for so many epochs

run 0 lease_model EL=1 MV=1 heal=100
run 0 lease_model EL=0 MV=3 movable doubled
run 0 lease_model EL=1 MV=1 noack lag
run 0 lease_model EL=0 MV=3 movable noack lag
run 1 lease_model nlnowait
run 1 lease_model movunstarted movable EL=0 MV=3
run 0 members_model EL=1 DOWN=2 LIVE=50
run 0 members_model NODES=2 EL=1 DOWN=3 SAVE=2 RESTORE=2 LIVE=50
run 0 members_model EL=1 SAVE=0 DAMAGE=2 LIVE=5
run 0 members_model NODES=2 EL=1 SAVE=0 DOWN=3 DAMAGE=2 LIVE=1
run 1 members_model unchecked EL=1 SAVE=0 DAMAGE=2
run 1 members_model noclaim EL=1 SAVE=0 DAMAGE=2
run 1 members_model today EL=1 DOWN=2
run 1 members_model vouchany EL=1 DOWN=2
run 0 members_model NODES=2 DEMOTE=1 HOT=1 LIVE=5
run 1 members_model vouchsole NODES=2 DEMOTE=1 HOT=1
run 0 members_model DOWN=1 DEMOTE=1 HOT=1 DATA=0 RENEW=0 FOUND=0
run 1 members_model vouchstandby DOWN=1 DEMOTE=1 HOT=1 DATA=0 RENEW=0 FOUND=0
run 0 recover_model
for switch in keepvote standing hasty anylog nofilter early forget noroster noleap; do
	run 1 recover_model $switch
done
run 0 volume_model N=2 W=1 F=1 C=1 P=0 R=0 E=3 layout=4 grow=1
run 0 volume_model N=2 W=1 F=1 C=0 P=1 R=0 E=3 layout=4 grow=1 early=1
run 1 volume_model N=2 W=1 F=1 C=0 P=0 R=0 E=3 ackAll=0
run 0 volume_model N=2 W=1 F=1 C=0 P=1 R=1 E=3 out=1 keepjoin=1
run 0 kept_model 2 4 2
run 0 kept_model 3 3 1
for switch in nosilent noremoved nolost nonewer latereport anyseal anyincarnation through together needless noevidence \
	sameepoch keptpower unjudged; do
	run 1 kept_model 2 3 2 $switch
done
run 1 kept_model 2 4 2 anyepoch
run 1 kept_model 3 4 0 noforce
run 0 import_model
for switch in nolabel nomark nobranch anylast anysynced trustunknown erasekept; do
	run 1 import_model $switch
done
run 0 restored_model
for switch in nobump anypeers anyactive noremove nosilent nopromised nopartial nolate trustactive latesynced nostamps \
	nointents noahead nopassed nofreeze; do
	run 1 restored_model $switch
done
run 0 migration_model
for switch in nohanded nocas nosync samegen early stray noindex oldstate timeout; do
	run 1 migration_model $switch
done
run 0 prepared_model
for switch in early anygen reuse unsaved outdated recall unverified hasty once namesake; do
	run 1 prepared_model $switch
done
run 0 claim_model
for switch in unasked late unfenced keepgen thawfree anyreplica unsynced anyprimary; do
	run 1 claim_model $switch
done
run 0 move_model
for switch in nonote latenote earlynote rowfirst search anycopy ungated anyorder noleap; do
	run 1 move_model $switch
done
run 0 holder_model
for switch in noindex renewfirst oneset nocheck nowait novacancy noepoch earlyreport nomark; do
	run 1 holder_model $switch
done
run 0 update_model
for switch in anyboot anyorder skipcurrent occupied norestart; do
	run 1 update_model $switch
done
run 0 timing_model
for switch in onestep nosettle noversion keeptimer nobarrier ownprofile uncommitted deposed; do
	run 1 timing_model $switch
done
run 0 departure_model
for switch in selfonly regain keepout leap hasty nowait livingfirst outdated anynode forgetful selfish drained nonotice; do
	run 1 departure_model $switch
done
run 0 sole_voter_model
for switch in unstored demotion promotion; do
	run 1 sole_voter_model $switch
done
run 0 quiet_model
for switch in lateping nowake rarebeat rarerenew; do
	run 1 quiet_model $switch
done
run 0 shadow_model
for switch in inflight anyreplica anysession nowait keepbroken oneanswer anybase; do
	run 1 shadow_model $switch
done
run 0 snapshot_model
for switch in nofence oneput listfirst onlynew nocas eraseearly nokeep adoptowned adoptpoints; do
	run 1 snapshot_model $switch
done
run 0 catch_up_model
for switch in noread anylink linkall linkpartial; do
	run 1 catch_up_model $switch
done
run 0 repair_model
for switch in nolock anypeer halfsettled nojoiner; do
	run 1 repair_model $switch
done
run 0 hole_model
for switch in nosums inflight pending oneside nocut; do
	run 1 hole_model $switch
done
run 0 fetch_model
for switch in nogate unrecorded blindfill noflush nomap earlyend; do
	run 1 fetch_model $switch
done
run 0 checksum_model
for switch in noverify trustcrashed clearfirst blindsalvage doubtwins peerstays doubtends nofinding doubtstays; do
	run 1 checksum_model $switch
done
run 0 seal_model
for switch in nolease nowatch nostore nowait snapshot through spans instant; do
	run 1 seal_model $switch
done
run 0 collector_model 3
for switch in indexlast deposedcommits deposeddeletes packfirst nopackcheck nofinish stalecache nocount nomissing \
	anysnapshot samename recoverearly; do
	run 1 collector_model 3 $switch
done
run 0 ledger_model 3
for switch in headlast listlate anylisting anyhead nohide noblank; do
	run 1 ledger_model 3 $switch
done
run 0 rotation_model
for switch in nopins overlap noretry towitness earlysecret anyforward keepqueue anyissuer nocross predecessor; do
	run 1 rotation_model $switch
done
run 0 site_model
for switch in anyterm sameterm nostop nosnapshot nolock cleantest norelease keeprelease; do
	run 1 site_model $switch
done
run 0 handshake_model
for switch in anyanswer impatient forgetful; do
	run 1 handshake_model $switch
done
run 0 site_delta_model
for switch in nolock anyname reuse anybase anypoint lateplace neverends lateposition notahead shortredo setback passfinal \
	holdended holdunplaced skipplaced anybeat oldbeat; do
	run 1 site_delta_model $switch
done
for scenario in failover scratch scrub force grow; do
	run 0 view_model $scenario
done
for switch in onebyone inflight unsettled greater overtake trimnocopy readrace livestamps unrounded skiphole brokenlive; do
	run 1 view_model failover $switch
done
for switch in brokenlive waitreader earlybase; do
	run 1 view_model scratch $switch
done
run 1 view_model scrub nostamp
run 1 view_model scrub stampsonce
run 1 view_model force keepfork
run 1 view_model grow shortchunk
run 1 view_model grow recopy

if [ "${1:-}" = --long ]; then
	run 0 members_model EL=1 DOWN=4 SAVE=2 RESTORE=2 LIVE=200 GB=4
	run 0 members_model EL=2 DOWN=2 HOT=1 LIVE=100 GB=4
	run 0 members_model EL=1 DOWN=2 CLONE=1 RESTORE=1 HOT=1 LIVE=100 GB=4
	run 0 lease_model EL=2 MV=1 max=60
	run 0 lease_model EL=1 MV=1 ages
	run 0 lease_model EL=1 MV=1 CR=1
	run 0 lease_model EL=0 MV=4 movable doubled
	run 0 lease_model EL=0 MV=3 KR=1 movable doubled
	run 0 lease_model EL=0 MV=2 CR=1 ST=1 movable doubled
	run 0 lease_model EL=1 MV=2 movable doubled max=60
	while read -r options; do
		# shellcheck disable=SC2086 # they are words
		run 1 lease_model $options max=60
	done <lease_mistakes
	run 0 volume_model N=2 W=1 F=1 C=1 P=1 R=0 E=4 layout=4 grow=1 t=3600
	run 0 volume_model N=2 W=2 F=2 C=0 P=1 R=0 E=3 early=1 t=3600
	build volume_model -DMEV=18
	for layout in 3 4; do
		run 0 volume_model N=3 W=3 F=2 C=2 P=2 R=2 E=12 layout=$layout grow=1 walks=100000 len=120 heal=4 swarm=1 seed=3 t=3600
	done
fi

echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
