<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.529">
  <testsuite name="squall.servers" tests="2" failures="0" errors="0" skipped="2">
    <testcase classname="squall.servers" name="register"><skipped message="0 valid, 1 invalid, 0 unknown, 0 vacuous; each cause has its own test case"/></testcase>
    <testcase classname="squall.servers" name="servers acknowledged-without-sync"><skipped message="a known cause"/></testcase>
    <system-out>results: results/known/soak-20270108T012048Z</system-out>
  </testsuite>
  <testsuite name="squall.soak" tests="7" failures="0" errors="0" skipped="1">
    <testcase classname="squall.soak" name="no two runs of a plan differ"/>
    <testcase classname="squall.soak" name="enough happens to judge"/>
    <testcase classname="squall.soak" name="tests the check linearizable"/>
    <testcase classname="squall.soak" name="tests the nodes' invariants"/>
    <testcase classname="squall.soak" name="tests behavior under faults"/>
    <testcase classname="squall.soak" name="tests recovery"/>
    <testcase classname="squall.soak" name="tests the followers' own data"><skipped message="the cluster file has no [replicas]"/></testcase>
    <system-out>results: results/known/soak-20270108T012048Z</system-out>
  </testsuite>
</testsuites>
