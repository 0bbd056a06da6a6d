<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.123">
  <testsuite name="squall.single" tests="1" failures="0" errors="0" skipped="0">
    <testcase classname="squall.single" name="append"/>
    <system-out>results: results/budget/soak-20270104T045429Z</system-out>
  </testsuite>
  <testsuite name="squall.soak" tests="2" failures="0" errors="0" skipped="0">
    <testcase classname="squall.soak" name="no two runs of a plan differ"/>
    <testcase classname="squall.soak" name="enough happens to judge"/>
    <system-out>results: results/budget/soak-20270104T045429Z</system-out>
  </testsuite>
</testsuites>
