/** Generates scripts that give Lua's functions numbers at the edges of 32, 53 and 64 bits. */
import type { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { KEYS } from './forms.ts'

const SMALL = ['-3', '-1', '0', '1', '2', '3', '5', '1.5', '-0.5', '"2"', '255']
const EDGES = ['31', '32', '53', '63', '64'].flatMap((bits) =>
  ['', '-'].flatMap((sign) => ['', ' - 1', ' + 1', ' + 2', ' + 2048'].map((by) => `(${sign}2^${bits}${by})`)),
)
const OTHERS = ['1700000000123', '"1700000000123"', '(2^31 - 0.5)', '1e100', '(1/0)', '(-1/0)', 'nil', '"x"']

/** The values for each `$X` in an expression. First a list is drawn, and then a value from it. */
const CHOICES: Readonly<Record<string, readonly (readonly string[])[]>> = {
  N: [SMALL, EDGES, EDGES, OTHERS],
  /** A count of items to create. Its lowest 32 bits are a small number, so no script needs much memory. */
  C: [SMALL, ['(2^32)', '(2^32 + 2)', '(-2^32 + 3)', '(2^53 + 2)', '(2^63)', '(2^64)', '(1/0)', 'nil']],
  /** A directive of `string.format`, without its conversion. */
  D: [['%'], ['%5', '%-25', '%025', '%+', '% ', '%#', '%.0', '%.22', '%#024', '%+-8.3', '%#.0', '%030.25']],
  I: [['d', 'd', 'i', 'u', 'x', 'X', 'o']],
  G: [['f', 'e', 'g', 's', 'q']],
  /** An item of `struct`. */
  P: [['b', 'B', 'h', 'i', 'I', 'l', 'L', 'T', 'i3', 'I7', '>i8', '>I8', 'i12', '!8 b l', 'f', 'd']],
  /** A text and a base for `tonumber`. */
  T: [
    ['7fffffff', '80000000', 'ffffffff', '100000000', '0x1FFFFFFFFFFFFF', 'ffffffffffffffff', '0x', ' 11 '],
    ['10000000000000000', '-1', '-80000001', '+777777777777', 'zzzzzzzz', '', '1 1', '18446744073709551616'],
  ],
  B: [['2', '8', '10', '16', '16', '36', '37', '(2^32 + 16)', '(2^32 + 10)', 'nil']],
}

/** `s` is a string, and `t` is an array. */
const EXPRESSIONS = `
  $N; tostring($N); $N .. ""; $N % $N; math.floor($N), math.ceil($N); math.fmod($N, 7); math.modf($N)
  math.ldexp(1, $N); math.frexp($N); tonumber($N); tonumber("$T", $B); tonumber($N, $B)
  string.format("$D$I", $N); string.format("$D$I", $N); string.format("a%%$D$I|%s|$D$I", $N, s, $N)
  string.format("$D$G", $N); string.format("%c", $N); string.format("%d %y", $N, $N)
  s:sub($N, $N); s:byte($N, $N); s:find("l", $N); s:find("l", $N, true); s:match(".", $N); s:rep($C)
  s:gsub("l", "L", $N); string.char($N, $C); select($N, 1, 2, 3); unpack(t, $C, $C); error("e", $N)
  table.concat(t, ",", $N, $N); table.remove(t, $N), t; table.insert(t, $C, "n"), t; table.insert(t, $N), t
  table.maxn({[$N] = 1}); #{1, 2, [$N] = 3}; t[$N]; (ipairs(t))(t, $N); next({[$N] = 1})
  math.randomseed($N), math.random(), math.random(100); math.randomseed(1), math.random($N)
  math.randomseed(2), math.random($N, $N)
  bit.tobit($N); bit.bnot($N), bit.bswap($N); bit.band($N, $N), bit.bor($N, $N), bit.bxor($N, $N)
  bit.lshift($N, $N), bit.rshift($N, $N), bit.arshift($N, $N); bit.rol($N, $N), bit.ror($N, $N)
  bit.tohex($N); bit.tohex($N, -4)
  struct.pack("$P", $N, $N); struct.unpack("$P", struct.pack("$P", $N, $N)); struct.unpack("b", s, $N)
  struct.size("$P$P"); cmsgpack.pack($N); cmsgpack.unpack(cmsgpack.pack($N)); cmsgpack.pack({[$N] = 1})
  cmsgpack.unpack_one("\\1\\2\\3", $N); cmsgpack.unpack_limit("\\1\\2\\3", $N, $N)
  cjson.encode($N); cjson.encode({[$N] = 1}); cjson.decode("$T"); cjson.decode(string.format("%.0f", $N))
  redis.call("echo", $N); redis.call("ping"); redis.sha1hex($N); redis.setresp($N); redis.log($N, "")
  redis.set_repl($N)`
  .trim()
  .split(/\s*[;\n]\s*/)

/** Lua code that returns all values exactly. A plain reply would drop the fractions of numbers. */
const SHOW = `local s, t = 'hello', {'a', 'b', 'c'}
local function show(value)
  if type(value) == 'number' then return value ~= value and 'nan' or string.format('%.17g', value) end
  if type(value) ~= 'table' then return tostring(value) end
  local fields = {}
  for key, field in pairs(value) do fields[#fields + 1] = show(key) .. '=' .. show(field) end
  table.sort(fields)
  return '{' .. table.concat(fields, ',') .. '}'
end`

/** Generates an EVAL of one expression. The reply contains the expression's values, directly or as text. */
export function randomScript(rng: Rng): string[] {
  const expression = rng
    .pick(EXPRESSIONS)
    .replace(/\$([A-Z])/g, (_, name: string) => rng.pick(rng.pick(CHOICES[name] ?? [])))
  const shown = `show({pcall(function() return ${expression} end)})`
  return ['EVAL', `${SHOW}\nreturn ${rng.chance(0.8) ? shown : `{${expression}}`}`, '0']
}

/** Wraps a request in an EVAL. Some of its integer arguments are passed as Lua numbers. */
export function asScript(rng: Rng, request: readonly string[]): string[] {
  const words = request.map((word, i) =>
    /^-?[1-9]\d*$/.test(word) && rng.chance(0.5) ? word : `ARGV[${i + 1}]`,
  )
  return [
    'EVAL',
    `return redis.pcall(${words.join(', ')})`,
    `${KEYS.length + 2}`,
    ...KEYS,
    '{t}none',
    '{t}channel',
    ...request,
  ]
}
