-- MySQL dump 10.13  Distrib 8.0.36, for Linux (x86_64)
SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ '0f0c:1-5';
CREATE DATABASE `live`;
USE `live`;
CREATE TABLE `pages` (
  `uid` int NOT NULL AUTO_INCREMENT,
  `title` varchar(255) COLLATE utf8mb4_0900_ai_ci NOT NULL,
  PRIMARY KEY (`uid`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
INSERT INTO `pages` VALUES (1,'Grüße; 100 %'),(2,'secret');
/*!50001 CREATE ALGORITHM=UNDEFINED */
/*!50013 DEFINER=`live`@`%` SQL SECURITY DEFINER */
/*!50001 VIEW `titles` AS select `pages`.`title` AS `title` from `pages` */;
-- Dump completed on 2026-12-24 12:00:00
