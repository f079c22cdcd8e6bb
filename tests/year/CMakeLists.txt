# SPDX-License-Identifier: Apache-2.0
kedge_test(unit_year SOURCES actors.c bugs.c checks.c main.c site.c LINK kedge_node kedge_planning_rules kedge_sets)
foreach(decision hold_clock_runs hold_obstacle reserve_judge scheduler_avoids scheduler_balance scheduler_loss set_scale)
  target_link_options(unit_year PRIVATE -Wl,--wrap=${decision})
endforeach()
