<?xml version="1.0" encoding="utf-8"?>
<testsuites name="redis-ha" tests="17" failures="0" errors="0" skipped="0" time="73.911">
  <testsuite name="cold-start all on docker" timestamp="2026-12-28T14:26:54+00:00" tests="1" failures="0" errors="0" skipped="0" time="13.955">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.cold-start.all" name="round 1" time="13.955" />
  </testsuite>
  <testsuite name="disk-full master on docker" timestamp="2026-12-28T14:27:15+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.265">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.disk-full.master" name="round 1" time="3.265" />
  </testsuite>
  <testsuite name="hang master on docker" timestamp="2026-12-28T14:25:36+00:00" tests="1" failures="0" errors="0" skipped="0" time="2.578">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.hang.master" name="round 1" time="2.578" />
  </testsuite>
  <testsuite name="host master on docker" timestamp="2026-12-28T14:25:47+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.142">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.host.master" name="round 1" time="0.142" />
  </testsuite>
  <testsuite name="kill master on docker, handover False" timestamp="2026-12-28T14:29:42+00:00" tests="1" failures="0" errors="0" skipped="0" time="2.517">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="False" />
    </properties>
    <testcase classname="docker.kill.master" name="round 1" time="2.517" />
  </testsuite>
  <testsuite name="kill master on docker" timestamp="2026-12-28T14:25:25+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.210">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.kill.master" name="round 1" time="0.210" />
  </testsuite>
  <testsuite name="kill master on docker, min_replicas_to_write 0" timestamp="2026-12-28T14:28:56+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.130">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="0" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.kill.master" name="round 1" time="0.130">
      <system-out>for comparison only: valid; 0 of 1,293 confirmed writes lost; recovery 0.13</system-out>
    </testcase>
  </testsuite>
  <testsuite name="partition master on docker" timestamp="2026-12-28T14:26:13+00:00" tests="1" failures="0" errors="0" skipped="0" time="2.769">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.partition.master" name="round 1" time="2.769" />
  </testsuite>
  <testsuite name="partition master on docker, min_replicas_to_write 0" timestamp="2026-12-28T14:29:08+00:00" tests="1" failures="0" errors="0" skipped="0" time="22.361">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="0" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.partition.master" name="round 1" time="22.361">
      <system-out>for comparison only: invalid; 4,021 of 4,726 confirmed writes lost; recovery 22.36; no other node took a write while the fault lasted</system-out>
    </testcase>
  </testsuite>
  <testsuite name="partition-groups minority on docker" timestamp="2026-12-28T14:26:27+00:00" tests="1" failures="0" errors="0" skipped="0" time="2.866">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.partition-groups.minority" name="round 1" time="2.866" />
  </testsuite>
  <testsuite name="power master on docker" timestamp="2026-12-28T14:25:59+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.276">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.power.master" name="round 1" time="3.276" />
  </testsuite>
  <testsuite name="replicas-gone replicas on docker" timestamp="2026-12-28T14:26:40+00:00" tests="1" failures="0" errors="0" skipped="0" time="6.419">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.replicas-gone.replicas" name="round 1" time="6.419" />
  </testsuite>
  <testsuite name="rolling-restart master on docker" timestamp="2026-12-28T14:27:52+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.099">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.rolling-restart.master" name="round 1" time="0.099" />
  </testsuite>
  <testsuite name="sentinel-kill one on docker" timestamp="2026-12-28T14:27:30+00:00" tests="1" failures="0" errors="0" skipped="0" time="6.540">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.sentinel-kill.one" name="round 1" time="6.540" />
  </testsuite>
  <testsuite name="setting master on docker" timestamp="2026-12-28T14:28:10+00:00" tests="1" failures="0" errors="0" skipped="0" time="6.532">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.setting.master" name="round 1" time="6.532" />
  </testsuite>
  <testsuite name="setting-restart master on docker" timestamp="2026-12-28T14:28:28+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.118">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.setting-restart.master" name="round 1" time="0.118" />
  </testsuite>
  <testsuite name="switchover master on docker" timestamp="2026-12-28T14:27:44+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.134">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="1" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.switchover.master" name="round 1" time="0.134" />
  </testsuite>
</testsuites>
