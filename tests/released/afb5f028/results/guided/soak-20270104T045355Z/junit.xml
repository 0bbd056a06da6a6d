<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.644">
  <testsuite name="squall.paxos" tests="1" failures="0" errors="0" skipped="0">
    <testcase classname="squall.paxos" name="append"/>
    <system-out>results: results/guided/soak-20270104T045355Z</system-out>
  </testsuite>
  <testsuite name="squall.soak" tests="2" failures="0" errors="1" skipped="0">
    <testcase classname="squall.soak" name="no two runs of a plan differ"/>
    <testcase classname="squall.soak" name="enough happens to judge"><error message="too little happened to check: 3 valid, 0 invalid, 0 unknown, 5 vacuous"/></testcase>
    <system-out>results: results/guided/soak-20270104T045355Z</system-out>
  </testsuite>
</testsuites>
