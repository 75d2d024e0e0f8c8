#!lua name=shard
-- SPDX-License-Identifier: MIT
--
-- shard.lua - the fence of shard.py. It needs Redis 7, which runs each function atomically:
--
--   redis-cli -x function load replace <shard.lua
--
-- The hash counter:KEY has the `value`, the greatest fencing `token` that has claimed it, and the
-- number of the latest `claim`. Values stay strings, since Lua's numbers have only 53 bits.

-- FCALL claim 1 counter:KEY TOKEN returns {claim, value}. Writes under earlier claims fail from now on,
-- including those of another process with the same token, and those that are still in the network.
redis.register_function('claim', function(keys, args)
    local counter, token = keys[1], args[1]
    local highest, value = unpack(redis.call('HMGET', counter, 'token', 'value'))
    if tonumber(token) < tonumber(highest or 0) then
        return redis.error_reply('FENCED token ' .. token .. ' is below ' .. highest)
    end
    redis.call('HSET', counter, 'token', token)
    return {tostring(redis.call('HINCRBY', counter, 'claim', 1)), value or '0'}
end)

-- FCALL write 2 counter:KEY request:EXPIRY-RANDOM CLAIM VALUE returns {the request's result, value}.
-- They differ if the request has been applied before. A request is remembered until its EXPIRY, a Unix
-- time, and refused from then on. So no delay can make it count twice.
redis.register_function('write', function(keys, args)
    local counter, request, claim, value = keys[1], keys[2], args[1], args[2]
    local latest, stored = unpack(redis.call('HMGET', counter, 'claim', 'value'))
    if claim ~= latest then
        return redis.error_reply('FENCED claim ' .. claim .. ' is not the latest')
    end
    local expiry = string.match(request, '^request:(%d+)%-') or '0'
    if tonumber(expiry) <= tonumber(redis.call('TIME')[1]) then
        return redis.error_reply('EXPIRED ' .. request .. ' is too old; compare the clocks of router and store')
    end
    local result = redis.call('SET', request, value, 'NX', 'GET', 'EXAT', expiry)
    if result then
        return {result, stored}
    end
    redis.call('HSET', counter, 'value', value)
    return {value, value}
end)
