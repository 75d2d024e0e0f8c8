<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: MIT -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>regfast</groupId>
    <artifactId>regfast-examples</artifactId>
    <version>0.7.0</version>
  </parent>

  <artifactId>example-workloads</artifactId>
  <description>An exclusive member with a login, asynchronous requests, background tasks and WebSockets</description>

  <dependencies>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-web</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-websocket</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-security</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-actuator</artifactId>
    </dependency>
    <dependency>
      <groupId>regfast</groupId>
      <artifactId>regfast-spring-boot-starter</artifactId>
      <version>0.7.0</version>
    </dependency>
  </dependencies>
</project>
