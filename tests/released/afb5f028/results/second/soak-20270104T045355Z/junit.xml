<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.145">
  <testsuite name="squall.paxos" tests="1" failures="0" errors="0" skipped="1">
    <testcase classname="squall.paxos" name="append"><skipped message="too little happened to check"/></testcase>
    <system-out>results: results/second/soak-20270104T045355Z</system-out>
  </testsuite>
  <testsuite name="squall.soak" tests="2" failures="0" errors="0" skipped="0">
    <testcase classname="squall.soak" name="no two runs of a plan differ"/>
    <testcase classname="squall.soak" name="enough happens to judge"/>
    <system-out>results: results/second/soak-20270104T045355Z</system-out>
  </testsuite>
</testsuites>
