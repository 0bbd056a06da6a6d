<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="1.073">
  <testsuite name="squall.paxos" tests="1" failures="0" errors="0" skipped="0">
    <testcase classname="squall.paxos" name="2 seeds of append"/>
    <system-out>results: results/first/soak-20261226T043518Z</system-out>
  </testsuite>
</testsuites>
