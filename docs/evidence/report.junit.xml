<?xml version="1.0" encoding="utf-8"?>
<testsuites name="redis-ha" tests="17" failures="0" errors="0" skipped="0" time="66.537">
  <testsuite name="cold-start all on docker" timestamp="2026-12-31T04:24:19+00:00" tests="1" failures="0" errors="0" skipped="0" time="10.691">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.cold-start.all" name="round 1" time="10.691" />
  </testsuite>
  <testsuite name="disk-full master on docker" timestamp="2026-12-31T04:24:35+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.178">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.disk-full.master" name="round 1" time="3.178" />
  </testsuite>
  <testsuite name="hang master on docker" timestamp="2026-12-31T04:23:11+00:00" tests="1" failures="0" errors="0" skipped="0" time="2.569">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.hang.master" name="round 1" time="2.569" />
  </testsuite>
  <testsuite name="host master on docker" timestamp="2026-12-31T04:23:22+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.116">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.host.master" name="round 1" time="0.116" />
  </testsuite>
  <testsuite name="kill master on docker, handover off" timestamp="2026-12-31T04:26:44+00:00" tests="1" failures="0" errors="0" skipped="0" time="2.500">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="False" />
    </properties>
    <testcase classname="docker.kill.master" name="round 1" time="2.500" />
  </testsuite>
  <testsuite name="kill master on docker" timestamp="2026-12-31T04:23:03+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.104">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.kill.master" name="round 1" time="0.104" />
  </testsuite>
  <testsuite name="kill master on docker, min_replicas_to_write 0" timestamp="2026-12-31T04:25:54+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.096">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="0" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.kill.master" name="round 1" time="0.096">
      <system-out>for comparison only: valid; 0 of 1,006 confirmed writes lost; recovery 0.10</system-out>
    </testcase>
  </testsuite>
  <testsuite name="partition master on docker" timestamp="2026-12-31T04:23:44+00:00" tests="1" failures="0" errors="0" skipped="0" time="2.632">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.partition.master" name="round 1" time="2.632" />
  </testsuite>
  <testsuite name="partition master on docker, min_replicas_to_write 0" timestamp="2026-12-31T04:26:02+00:00" tests="1" failures="0" errors="0" skipped="0" time="21.553">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="0" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.partition.master" name="round 1" time="21.553">
      <system-out>for comparison only: invalid; 3,876 of 4,513 confirmed writes lost; recovery 21.55; no other node took a write while the fault lasted</system-out>
    </testcase>
  </testsuite>
  <testsuite name="partition-groups minority on docker" timestamp="2026-12-31T04:23:57+00:00" tests="1" failures="0" errors="0" skipped="0" time="2.758">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.partition-groups.minority" name="round 1" time="2.758" />
  </testsuite>
  <testsuite name="power master on docker" timestamp="2026-12-31T04:23:32+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.017">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.power.master" name="round 1" time="3.017" />
  </testsuite>
  <testsuite name="replicas-gone replicas on docker" timestamp="2026-12-31T04:24:07+00:00" tests="1" failures="0" errors="0" skipped="0" time="6.188">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.replicas-gone.replicas" name="round 1" time="6.188" />
  </testsuite>
  <testsuite name="rolling-restart master on docker" timestamp="2026-12-31T04:25:04+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.092">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.rolling-restart.master" name="round 1" time="0.092" />
  </testsuite>
  <testsuite name="sentinel-kill one on docker" timestamp="2026-12-31T04:24:47+00:00" tests="1" failures="0" errors="0" skipped="0" time="5.851">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.sentinel-kill.one" name="round 1" time="5.851" />
  </testsuite>
  <testsuite name="setting master on docker" timestamp="2026-12-31T04:25:17+00:00" tests="1" failures="0" errors="0" skipped="0" time="5.037">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.setting.master" name="round 1" time="5.037" />
  </testsuite>
  <testsuite name="setting-restart master on docker" timestamp="2026-12-31T04:25:30+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.078">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.setting-restart.master" name="round 1" time="0.078" />
  </testsuite>
  <testsuite name="switchover master on docker" timestamp="2026-12-31T04:24:58+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.077">
    <properties>
      <property name="down_after_ms" value="2000" />
      <property name="failover_timeout_ms" value="10000" />
      <property name="quorum" value="2" />
      <property name="sentinels" value="3" />
      <property name="nodes" value="3" />
      <property name="min_replicas_to_write" value="1" />
      <property name="min_replicas_max_lag" value="5" />
      <property name="handover" value="True" />
    </properties>
    <testcase classname="docker.switchover.master" name="round 1" time="0.077" />
  </testsuite>
</testsuites>
