<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="1" failures="0" errors="1" skipped="0" time="0.000">
  <testsuite name="incomplete-run" timestamp="" tests="1" failures="0" errors="1" skipped="0" time="0.000">
    <properties>
      <property name="engine" value=" (API )"/>
    </properties>
    <testcase classname="incomplete-run" name="the run">
      <error message="the run is incomplete: it is still going, was killed, or ended early"/>
    </testcase>
  </testsuite>
</testsuites>
