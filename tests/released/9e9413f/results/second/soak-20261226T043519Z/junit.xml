<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.839">
  <testsuite name="squall.paxos" tests="1" failures="0" errors="0" skipped="1">
    <testcase classname="squall.paxos" name="2 seeds of append"><skipped message="too little happened to judge"/></testcase>
    <system-out>results: results/second/soak-20261226T043519Z</system-out>
  </testsuite>
</testsuites>
