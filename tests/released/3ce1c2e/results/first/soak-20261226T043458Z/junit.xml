<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.034">
  <testsuite name="squall.paxos" tests="1" failures="0" errors="0" skipped="0">
    <testcase classname="squall.paxos" name="2 seeds of append"/>
    <system-out>results: results/first/soak-20261226T043458Z</system-out>
  </testsuite>
</testsuites>
