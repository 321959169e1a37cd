#!/bin/sh
# In production, this calls the API of your cloud.
floating-ip assign 10.60.0.100
