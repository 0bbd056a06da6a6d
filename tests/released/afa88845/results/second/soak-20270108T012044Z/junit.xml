<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.039">
  <testsuite name="squall.paxos" tests="1" failures="0" errors="0" skipped="0">
    <testcase classname="squall.paxos" name="append"/>
    <system-out>results: results/second/soak-20270108T012044Z</system-out>
  </testsuite>
  <testsuite name="squall.soak" tests="7" failures="0" errors="0" skipped="0">
    <testcase classname="squall.soak" name="no two runs of a plan differ"/>
    <testcase classname="squall.soak" name="enough happens to judge"/>
    <testcase classname="squall.soak" name="tests the check exactly-once"/>
    <testcase classname="squall.soak" name="tests the check linearizable"/>
    <testcase classname="squall.soak" name="tests the nodes' invariants"/>
    <testcase classname="squall.soak" name="tests behavior under faults"/>
    <testcase classname="squall.soak" name="tests recovery"/>
    <system-out>results: results/second/soak-20270108T012044Z</system-out>
  </testsuite>
</testsuites>
