-- The script of wrk.py. Arguments: a file of requests that each end with a zero byte, the run's id in hexadecimal, and
-- a text that each reply must contain.
local first_lines, rests, sent = {}, {}, 0
local run, expected

function init(arguments)
    run, expected = arguments[2], arguments[3]
    math.randomseed(tonumber(run, 16))
    for first_line, rest in assert(io.open(arguments[1], "rb")):read("*a"):gmatch("(.-\n)(%Z*)%z") do
        table.insert(first_lines, first_line)
        table.insert(rests, rest)
    end
end

-- A node would answer a repeated invocation id from its record of the first call.
function request()
    sent = sent + 1
    local drawn = math.random(#rests)
    return string.format("%samz-sdk-invocation-id: %s-%027d\r\n%s", first_lines[drawn], run, sent, rests[drawn])
end

function response(status, _, body)
    if status >= 300 or not body:find(expected, 1, true) then
        print(string.format("expected a success with '%s', and got %d: %s", expected, status, body:sub(1, 500)))
        os.exit(1)
    end
end

function done(summary, latency)
    local errors = summary.errors
    if summary.requests == 0 or errors.connect + errors.read + errors.write + errors.timeout > 0 then
        os.exit(1)
    end
    print(string.format('{"requests": %d, "seconds": %f, "p50": %f, "p99": %f}',
        summary.requests, summary.duration / 1e6, latency:percentile(50) / 1e3, latency:percentile(99) / 1e3))
end
