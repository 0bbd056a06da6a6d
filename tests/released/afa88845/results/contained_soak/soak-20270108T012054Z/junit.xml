<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.699">
  <testsuite name="squall.servers" tests="2" failures="1" errors="0" skipped="1">
    <testcase classname="squall.servers" name="register"><skipped message="0 valid, 2 invalid, 0 unknown, 0 vacuous; each cause has its own test case"/></testcase>
    <testcase classname="squall.servers" name="servers acknowledged-without-sync"><failure type="linearizable" message="store acknowledged write k5 9000006, but had not synced it in /data/writes.log when it lost power, 168 ms after receiving it. The cause is unconfirmed: this is only what the trace shows.">Read k5 by client 0 returned nil, although write k5 9000006 by client 2 had been acknowledged 1286 ms before it began.&#10;store acknowledged write k5 9000006, but had not synced it in /data/writes.log when it lost power, 168 ms after receiving it. The cause is unconfirmed: this is only what the trace shows.&#10;    119 ms  store receives write k5 9000006 of client 2&#10;    119 ms  store writes 9000006 to /data/writes.log&#10;    119 ms  store answers write k5 9000006 of client 2: done&#10;    287 ms  store crashes, loses its unsynced writes, and is down for 50 ms&#10;    287 ms  store loses 9000006 from /data/writes.log&#10;   1407 ms  store answers read k5 of client 0: nil&#10;2 seeds, first 0x0, 0x1&#10;squall replay results/contained_soak/soak-20270108T012054Z/failures/servers-0x0 inputs/contained.toml</failure></testcase>
    <system-out>results: results/contained_soak/soak-20270108T012054Z</system-out>
  </testsuite>
  <testsuite name="squall.soak" tests="7" failures="0" errors="0" skipped="0">
    <testcase classname="squall.soak" name="no two runs of a plan differ"/>
    <testcase classname="squall.soak" name="enough happens to judge"/>
    <testcase classname="squall.soak" name="tests the check linearizable"/>
    <testcase classname="squall.soak" name="tests the nodes' invariants"/>
    <testcase classname="squall.soak" name="tests behavior under faults"/>
    <testcase classname="squall.soak" name="tests recovery"/>
    <testcase classname="squall.soak" name="tests the services' health"/>
    <system-out>results: results/contained_soak/soak-20270108T012054Z</system-out>
  </testsuite>
</testsuites>
