/** The functions for strings that search, with patterns whose cost is counted. */
import { type Library, original } from './library.ts'
import { type Machine, TYPE, upvalue } from './machine.ts'
import { Matcher } from './patterns.ts'
import type { LuaFunction } from './web-assembly.ts'

const SPECIAL = /[$^*+?.([%-]/
const [ANCHOR, ESCAPE] = [94, '%']
/** Comparing bytes is so much cheaper than an instruction of Lua. */
const BYTES_PER_STEP = 16

export function stringLibrary(lua: Machine): Library {
  const next = lua.addFunctions([(thread) => nextMatch(lua, thread)])
  return {
    rep: (thread) => repeat(lua, thread),
    // These stay as they are, but are called through a function that counts steps.
    format: original(lua, 'string', 'format'),
    sub: perByte(lua, 'sub'),
    lower: perByte(lua, 'lower'),
    upper: perByte(lua, 'upper'),
    reverse: perByte(lua, 'reverse'),
    find: (thread) => search(lua, thread, true),
    match: (thread) => search(lua, thread, false),
    gmatch: (thread) => matches(lua, thread, next),
    gfind: (thread) => matches(lua, thread, next),
    gsub: (thread) => replace(lua, thread),
  }
}

function perByte(lua: Machine, name: string): LuaFunction {
  const ofLua = original(lua, 'string', name)
  return (thread) => {
    lua.charge(lua.api.lua_objlen(thread, 1) / BYTES_PER_STEP)
    return ofLua(thread)
  }
}

function repeat(lua: Machine, thread: number): number {
  const text = lua.argumentText(thread, 1)
  const count = Math.max(0, lua.api.luaL_checkinteger(thread, 2))
  lua.charge((text.length * count) / BYTES_PER_STEP)
  lua.pushText(thread, text.repeat(text === '' ? 0 : count))
  return 1
}

/** `string.find` returns where the match is, and `string.match` returns the match. */
function search(lua: Machine, thread: number, isFind: boolean): number {
  const { api } = lua
  const start = lua.argument(thread, 1)
  const end = start + lua.stringLength
  const pattern = lua.argument(thread, 2)
  const patternLength = lua.stringLength
  const first = api.luaL_optinteger(thread, 3, 1)
  const from = Math.min(end, start + Math.max(0, (first < 0 ? end - start + 1 + first : first) - 1))
  if (isFind && (api.lua_toboolean(thread, 4) === 1 || !SPECIAL.test(lua.textAt(pattern)))) {
    lua.charge((end - from) / BYTES_PER_STEP)
    const { buffer } = lua
    const found = buffer.subarray(from, end).indexOf(buffer.subarray(pattern, pattern + patternLength))
    if (found < 0) return nothing(lua, thread)
    api.lua_pushnumber(thread, from - start + found + 1)
    api.lua_pushnumber(thread, from - start + found + patternLength)
    return 2
  }
  const isAnchored = lua.buffer[pattern] === ANCHOR
  const matcher = new Matcher(lua, thread, start, end)
  for (let at = from; at <= (isAnchored ? from : end); at++) {
    const matchEnd = matcher.match(at, isAnchored ? pattern + 1 : pattern)
    if (matchEnd < 0) continue
    if (!isFind) return matcher.pushCaptures(at, matchEnd)
    api.lua_pushnumber(thread, at - start + 1)
    api.lua_pushnumber(thread, matchEnd - start)
    return 2 + matcher.pushMarked()
  }
  return nothing(lua, thread)
}

function nothing(lua: Machine, thread: number): number {
  lua.api.lua_pushnil(thread)
  return 1
}

/** `string.gmatch` returns a function that keeps the text, the pattern, and where to go on. */
function matches(lua: Machine, thread: number, next: number): number {
  const { api } = lua
  lua.argument(thread, 1)
  lua.argument(thread, 2)
  api.lua_settop(thread, 2)
  api.lua_pushnumber(thread, 0)
  api.lua_pushcclosure(thread, next, 3)
  return 1
}

function nextMatch(lua: Machine, thread: number): number {
  const { api } = lua
  const start = lua.string(thread, upvalue(1))
  const end = start + lua.stringLength
  const pattern = lua.string(thread, upvalue(2))
  const matcher = new Matcher(lua, thread, start, end)
  for (let at = start + api.lua_tonumber(thread, upvalue(3)); at <= end; at++) {
    const matchEnd = matcher.match(at, pattern)
    if (matchEnd < 0) continue
    api.lua_pushnumber(thread, matchEnd - start + (matchEnd === at ? 1 : 0))
    api.lua_replace(thread, upvalue(3))
    return matcher.pushCaptures(at, matchEnd)
  }
  return 0
}

function replace(lua: Machine, thread: number): number {
  const { api } = lua
  const start = lua.argument(thread, 1)
  const end = start + lua.stringLength
  const pattern = lua.argument(thread, 2)
  const type = api.lua_type(thread, 3)
  const countMax = api.luaL_optinteger(thread, 4, end - start + 1)
  if (type < TYPE.number || type > TYPE.function)
    return lua.refuse(thread, 3, 'string/function/table expected')
  const template = type === TYPE.string || type === TYPE.number ? lua.text(thread, 3) : null
  const isAnchored = lua.buffer[pattern] === ANCHOR
  const matcher = new Matcher(lua, thread, start, end)
  const text = (from: number, to: number) => lua.buffer.toString('latin1', from, to)
  let result = ''
  let count = 0
  /** What lies between here and the next match stays as it is. */
  let kept = start
  let at = start
  while (count < countMax) {
    const matchEnd = matcher.match(at, isAnchored ? pattern + 1 : pattern)
    if (matchEnd >= 0) {
      count++
      result += text(kept, at)
      const replacement =
        template === null
          ? computed(lua, thread, matcher, at, matchEnd)
          : filled(lua, thread, matcher, template, at, matchEnd)
      lua.charge(replacement === null ? 0 : replacement.length / BYTES_PER_STEP)
      result += replacement ?? text(at, matchEnd)
      kept = matchEnd
    }
    if (matchEnd > at) at = matchEnd
    else if (at < end) at++
    else break
    if (isAnchored) break
  }
  lua.pushText(thread, result + text(kept, end))
  api.lua_pushnumber(thread, count)
  return 2
}

/** Asks the function or table of the script for a replacement. @returns null: the match stays. */
function computed(lua: Machine, thread: number, matcher: Matcher, from: number, to: number): string | null {
  const { api } = lua
  if (api.lua_type(thread, 3) === TYPE.function) {
    api.lua_pushvalue(thread, 3)
    api.lua_call(thread, matcher.pushCaptures(from, to), 1)
  } else {
    matcher.pushCapture(0, from, to)
    api.lua_gettable(thread, 3)
  }
  const keeps = api.lua_toboolean(thread, -1) === 0
  if (!keeps && api.lua_isstring(thread, -1) === 0)
    return lua.fail(thread, `invalid replacement value (a ${lua.typeName(thread, -1)})`)
  const replacement = keeps ? null : lua.text(thread, -1)
  api.lua_settop(thread, -2)
  return replacement
}

/** Replaces `%1` and the like in a template by the captures, and `%%` by `%`. */
function filled(
  lua: Machine,
  thread: number,
  matcher: Matcher,
  template: string,
  from: number,
  to: number,
): string {
  if (!template.includes(ESCAPE)) return template
  return template.replace(/%([\s\S]?)/g, (_, character: string) => {
    if (character === '') return '\0'
    if (!/\d/.test(character)) return character
    if (character === '0') return lua.buffer.toString('latin1', from, to)
    matcher.pushCapture(Number(character) - 1, from, to)
    const capture = lua.text(thread, -1)
    lua.api.lua_settop(thread, -2)
    return capture
  })
}
