<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: MIT -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>regfast</groupId>
    <artifactId>regfast-parent</artifactId>
    <version>0.7.0</version>
  </parent>

  <artifactId>regfast-examples</artifactId>
  <packaging>pom</packaging>
  <description>Spring Boot applications, which the tests run.</description>

  <modules>
    <module>service</module>
    <module>caller</module>
    <module>grpc-service</module>
    <module>grpc-caller</module>
    <module>counter</module>
    <module>workloads</module>
    <module>jetty</module>
    <module>clients</module>
    <module>http-interfaces</module>
    <module>gateway-webflux</module>
    <module>gateway-webmvc</module>
    <module>eureka-server</module>
    <module>eureka-client</module>
  </modules>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.springframework.boot</groupId>
        <artifactId>spring-boot-dependencies</artifactId>
        <version>${boot.version}</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
      <dependency>
        <groupId>org.springframework.cloud</groupId>
        <artifactId>spring-cloud-dependencies</artifactId>
        <version>${cloud.version}</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <configuration>
          <compilerArgs combine.children="append">
            <!-- Spring's classes name annotations that an application does not have. -->
            <arg>-Xlint:-classfile</arg>
          </compilerArgs>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
