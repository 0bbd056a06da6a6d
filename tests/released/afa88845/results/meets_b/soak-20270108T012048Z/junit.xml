<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="squall soak" time="0.185">
  <testsuite name="squall.servers" tests="1" failures="0" errors="0" skipped="0">
    <testcase classname="squall.servers" name="commands"/>
    <system-out>results: results/meets_b/soak-20270108T012048Z</system-out>
  </testsuite>
  <testsuite name="squall.soak" tests="7" failures="0" errors="0" skipped="1">
    <testcase classname="squall.soak" name="no two runs of a plan differ"/>
    <testcase classname="squall.soak" name="enough happens to judge"/>
    <testcase classname="squall.soak" name="tests the check commands"/>
    <testcase classname="squall.soak" name="tests the nodes' invariants"/>
    <testcase classname="squall.soak" name="tests recovery"/>
    <testcase classname="squall.soak" name="tests the test command singleton_driver_b"/>
    <testcase classname="squall.soak" name="the assertion &quot;a&quot;"><skipped message="the assertion &quot;a&quot; never held"/></testcase>
    <system-out>results: results/meets_b/soak-20270108T012048Z</system-out>
  </testsuite>
</testsuites>
