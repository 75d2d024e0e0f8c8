<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: MIT -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>regfast</groupId>
    <artifactId>regfast-examples</artifactId>
    <version>0.7.0</version>
  </parent>

  <artifactId>example-gateway-webmvc</artifactId>
  <description>The Web MVC gateway in front of the counter</description>

  <dependencies>
    <dependency>
      <groupId>org.springframework.cloud</groupId>
      <artifactId>spring-cloud-starter-gateway-server-webmvc</artifactId>
    </dependency>
    <dependency>
      <groupId>regfast</groupId>
      <artifactId>regfast-spring-boot-starter</artifactId>
      <version>0.7.0</version>
    </dependency>
  </dependencies>
</project>
