-- A wrk script that paces its requests and reports each one. Run it with one connection per thread, and with the time
-- between a connection's requests in microseconds as its argument.
--
-- Prints lines of {"connection": N, "requests": [[START_US, LATENCY_US, STATUS], ...]}. The status is 0 if the connection
-- failed. wrk's own summary is not used: it omits slow responses and requests that never get one.
local ffi = require('ffi')
ffi.cdef([[
  int clock_gettime(int clock, long *time);
  int usleep(unsigned microseconds);
]])

local BATCH_US = 250000
local time = ffi.new('long[2]')
local threadCount = 0
local batch = {}
local intervalUs, dueUs, startUs, printedUs, text, isDryRun

local function nowUs()
  ffi.C.clock_gettime(0, time)
  return tonumber(time[0]) * 1e6 + math.floor(tonumber(time[1]) / 1000)
end

local function report(status)
  local endUs = nowUs()
  batch[#batch + 1] = string.format('[%.0f,%.0f,%d]', startUs, endUs - startUs, status)
  startUs = nil
  if endUs - printedUs < BATCH_US then return end
  -- A single write, because the threads share stdout.
  io.write(string.format('{"connection":%d,"requests":[%s]}\n', connection, table.concat(batch, ',')))
  io.flush()
  batch, printedUs = {}, endUs
end

function setup(thread)
  threadCount = threadCount + 1
  thread:set('connection', threadCount)
end

function init(args)
  intervalUs, printedUs, text = tonumber(args[1]), 0, wrk.format()
  -- Multiples of the golden ratio spread any number of connections evenly over the interval.
  dueUs = nowUs() + intervalUs * (connection * 0.618 % 1)
  -- wrk calls request() of the first thread once to validate the result.
  isDryRun = connection == 1
end

function request()
  if isDryRun then
    isDryRun = false
    return text
  end
  if startUs then report(0) end
  local waitUs = dueUs - nowUs()
  if waitUs > 0 then ffi.C.usleep(waitUs) end
  startUs = nowUs()
  -- Requests that were missed during an outage are not made up for.
  dueUs = math.max(dueUs + intervalUs, startUs)
  return text
end

function response(status)
  report(status)
end
