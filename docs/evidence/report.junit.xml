<?xml version="1.0" encoding="utf-8"?>
<testsuites name="redis-ha" tests="17" failures="0" errors="0" skipped="0" time="81.457">
  <testsuite name="cold-start all on docker" timestamp="2026-12-26T06:25:20+00:00" tests="1" failures="0" errors="0" skipped="0" time="13.038">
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
    <testcase classname="docker.cold-start.all" name="round 1" time="13.038" />
  </testsuite>
  <testsuite name="disk-full master on docker" timestamp="2026-12-26T06:25:39+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.980">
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
    <testcase classname="docker.disk-full.master" name="round 1" time="3.980" />
  </testsuite>
  <testsuite name="hang master on docker" timestamp="2026-12-26T06:23:33+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.692">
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
    <testcase classname="docker.hang.master" name="round 1" time="3.692" />
  </testsuite>
  <testsuite name="host master on docker" timestamp="2026-12-26T06:23:54+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.137">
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
    <testcase classname="docker.host.master" name="round 1" time="0.137" />
  </testsuite>
  <testsuite name="kill master on docker, handover False" timestamp="2026-12-26T06:28:04+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.217">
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
    <testcase classname="docker.kill.master" name="round 1" time="3.217" />
  </testsuite>
  <testsuite name="kill master on docker" timestamp="2026-12-26T06:23:24+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.178">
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
    <testcase classname="docker.kill.master" name="round 1" time="0.178" />
  </testsuite>
  <testsuite name="kill master on docker, min_replicas_to_write 0" timestamp="2026-12-26T06:27:07+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.168">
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
    <testcase classname="docker.kill.master" name="round 1" time="0.168">
      <system-out>for comparison only: valid; 0 of 1,169 acknowledged writes lost; recovery 0.17</system-out>
    </testcase>
  </testsuite>
  <testsuite name="partition master on docker" timestamp="2026-12-26T06:24:18+00:00" tests="1" failures="0" errors="0" skipped="0" time="4.245">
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
    <testcase classname="docker.partition.master" name="round 1" time="4.245" />
  </testsuite>
  <testsuite name="partition master on docker, min_replicas_to_write 0" timestamp="2026-12-26T06:27:16+00:00" tests="1" failures="0" errors="0" skipped="0" time="27.001">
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
    <testcase classname="docker.partition.master" name="round 1" time="27.001">
      <system-out>for comparison only: invalid; 4,857 of 7,332 acknowledged writes lost; recovery 27.00</system-out>
    </testcase>
  </testsuite>
  <testsuite name="partition-groups minority on docker" timestamp="2026-12-26T06:24:42+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.580">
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
    <testcase classname="docker.partition-groups.minority" name="round 1" time="3.580" />
  </testsuite>
  <testsuite name="power master on docker" timestamp="2026-12-26T06:24:05+00:00" tests="1" failures="0" errors="0" skipped="0" time="3.924">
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
    <testcase classname="docker.power.master" name="round 1" time="3.924" />
  </testsuite>
  <testsuite name="replicas-gone replicas on docker" timestamp="2026-12-26T06:25:06+00:00" tests="1" failures="0" errors="0" skipped="0" time="6.351">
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
    <testcase classname="docker.replicas-gone.replicas" name="round 1" time="6.351" />
  </testsuite>
  <testsuite name="rolling-restart master on docker" timestamp="2026-12-26T06:26:14+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.149">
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
    <testcase classname="docker.rolling-restart.master" name="round 1" time="0.149" />
  </testsuite>
  <testsuite name="sentinel-kill one on docker" timestamp="2026-12-26T06:25:54+00:00" tests="1" failures="0" errors="0" skipped="0" time="6.466">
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
    <testcase classname="docker.sentinel-kill.one" name="round 1" time="6.466" />
  </testsuite>
  <testsuite name="setting master on docker" timestamp="2026-12-26T06:26:30+00:00" tests="1" failures="0" errors="0" skipped="0" time="5.092">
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
    <testcase classname="docker.setting.master" name="round 1" time="5.092" />
  </testsuite>
  <testsuite name="setting-restart master on docker" timestamp="2026-12-26T06:26:43+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.109">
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
    <testcase classname="docker.setting-restart.master" name="round 1" time="0.109" />
  </testsuite>
  <testsuite name="switchover master on docker" timestamp="2026-12-26T06:26:07+00:00" tests="1" failures="0" errors="0" skipped="0" time="0.130">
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
    <testcase classname="docker.switchover.master" name="round 1" time="0.130" />
  </testsuite>
</testsuites>
