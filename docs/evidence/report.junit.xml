<?xml version="1.0" encoding="utf-8"?>
<testsuites name="redis-ha" tests="17" failures="0" errors="0" skipped="0" time="74.865">
  <testsuite name="cold-start all on docker" timestamp="2026-12-26T20:37:54+00:00" tests="1" failures="0" errors="0" skipped="0" time="8.587">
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
    <testcase classname="docker.cold-start.all" name="round 1" time="8.587" />
  </testsuite>
  <testsuite name="disk-full master on docker" timestamp="2026-12-26T20:38:07+00:00" tests="1" failures="0" errors="0" skipped="0" time="4.706">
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
    <testcase classname="docker.disk-full.master" name="round 1" time="4.706" />
  </testsuite>
  <testsuite name="hang master on docker" timestamp="2026-12-26T20:36:49+00:00" tests="1" failures="0" errors="0" skipped="0" time="4.092">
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
    <testcase classname="docker.hang.master" name="round 1" time="4.092" />
  </testsuite>
  <testsuite name="host master on docker" timestamp="2026-12-26T20:36:59+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.157">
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
    <testcase classname="docker.host.master" name="round 1" time="0.157" />
  </testsuite>
  <testsuite name="kill master on docker, handover False" timestamp="2026-12-26T20:39:57+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.407">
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
    <testcase classname="docker.kill.master" name="round 1" time="3.407" />
  </testsuite>
  <testsuite name="kill master on docker" timestamp="2026-12-26T20:36:41+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.093">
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
    <testcase classname="docker.kill.master" name="round 1" time="0.093" />
  </testsuite>
  <testsuite name="kill master on docker, min_replicas_to_write 0" timestamp="2026-12-26T20:39:15+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.059">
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
    <testcase classname="docker.kill.master" name="round 1" time="0.059">
      <system-out>for comparison only: valid; 0 of 1,090 confirmed writes lost; recovery 0.06</system-out>
    </testcase>
  </testsuite>
  <testsuite name="partition master on docker" timestamp="2026-12-26T20:37:19+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.525">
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
    <testcase classname="docker.partition.master" name="round 1" time="3.525" />
  </testsuite>
  <testsuite name="partition master on docker, min_replicas_to_write 0" timestamp="2026-12-26T20:39:23+00:00" tests="1" failures="0" errors="0" skipped="0" time="25.479">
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
    <testcase classname="docker.partition.master" name="round 1" time="25.479">
      <system-out>for comparison only: invalid; 4,580 of 5,156 confirmed writes lost; recovery 25.48</system-out>
    </testcase>
  </testsuite>
  <testsuite name="partition-groups minority on docker" timestamp="2026-12-26T20:37:31+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.745">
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
    <testcase classname="docker.partition-groups.minority" name="round 1" time="3.745" />
  </testsuite>
  <testsuite name="power master on docker" timestamp="2026-12-26T20:37:07+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.567">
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
    <testcase classname="docker.power.master" name="round 1" time="3.567" />
  </testsuite>
  <testsuite name="replicas-gone replicas on docker" timestamp="2026-12-26T20:37:43+00:00" tests="1" failures="0" errors="0" skipped="0" time="5.852">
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
    <testcase classname="docker.replicas-gone.replicas" name="round 1" time="5.852" />
  </testsuite>
  <testsuite name="rolling-restart master on docker" timestamp="2026-12-26T20:38:36+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.050">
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
    <testcase classname="docker.rolling-restart.master" name="round 1" time="0.050" />
  </testsuite>
  <testsuite name="sentinel-kill one on docker" timestamp="2026-12-26T20:38:19+00:00" tests="1" failures="0" errors="0" skipped="0" time="6.417">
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
    <testcase classname="docker.sentinel-kill.one" name="round 1" time="6.417" />
  </testsuite>
  <testsuite name="setting master on docker" timestamp="2026-12-26T20:38:46+00:00" tests="1" failures="0" errors="0" skipped="0" time="5.030">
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
    <testcase classname="docker.setting.master" name="round 1" time="5.030" />
  </testsuite>
  <testsuite name="setting-restart master on docker" timestamp="2026-12-26T20:38:57+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.050">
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
    <testcase classname="docker.setting-restart.master" name="round 1" time="0.050" />
  </testsuite>
  <testsuite name="switchover master on docker" timestamp="2026-12-26T20:38:31+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.049">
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
    <testcase classname="docker.switchover.master" name="round 1" time="0.049" />
  </testsuite>
</testsuites>
