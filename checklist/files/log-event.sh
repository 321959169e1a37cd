#!/bin/sh
# Usage: log-event WORD
echo "$1" >> /run/events
