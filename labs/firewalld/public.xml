<?xml version="1.0" encoding="utf-8"?>
<zone>
  <service name="http"/>
  <!-- VRRP -->
  <protocol value="112"/>
</zone>
