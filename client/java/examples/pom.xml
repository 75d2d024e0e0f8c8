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
  <description>Spring Boot applications, which the tests run. They are built for Boot 4, or with -Dboot=3 for 3.5.</description>

  <modules>
    <module>service</module>
    <module>caller</module>
    <module>grpc-service</module>
    <module>grpc-caller</module>
    <module>counter</module>
    <module>workloads</module>
    <module>jetty</module>
    <module>clients</module>
    <module>gateway-webflux</module>
    <module>gateway-webmvc</module>
    <module>eureka-server</module>
    <module>eureka-client</module>
  </modules>

  <properties>
    <boot>4</boot>
    <boot.version>4.2.0</boot.version>
    <cloud.version>2026.0.0</cloud.version>
    <grpc.group>org.springframework.boot</grpc.group>
    <grpc.server>spring-boot-starter-grpc-server</grpc.server>
    <grpc.client>spring-boot-starter-grpc-client</grpc.client>
  </properties>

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
    <directory>target/boot${boot}</directory>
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

  <profiles>
    <profile>
      <id>boot4</id>
      <activation>
        <property>
          <name>boot</name>
          <value>!3</value>
        </property>
      </activation>
      <modules>
        <module>http-interfaces</module>
      </modules>
    </profile>
    <profile>
      <id>boot3</id>
      <activation>
        <property>
          <name>boot</name>
          <value>3</value>
        </property>
      </activation>
      <properties>
        <boot.version>3.5.16</boot.version>
        <cloud.version>2025.0.0</cloud.version>
        <grpc.group>org.springframework.grpc</grpc.group>
        <grpc.server>spring-grpc-server-spring-boot-starter</grpc.server>
        <grpc.client>spring-grpc-client-spring-boot-starter</grpc.client>
      </properties>
      <dependencyManagement>
        <dependencies>
          <dependency>
            <groupId>org.springframework.grpc</groupId>
            <artifactId>spring-grpc-dependencies</artifactId>
            <version>0.12.0</version>
            <type>pom</type>
            <scope>import</scope>
          </dependency>
        </dependencies>
      </dependencyManagement>
    </profile>
  </profiles>
</project>
