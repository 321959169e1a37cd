#!/bin/sh
# keepalived runs only BFD here
exec keepalived
