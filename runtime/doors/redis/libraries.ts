/**
 * Functions of Redis 7: scripts in libraries that the cluster keeps. A call travels as a script that contains
 * the whole library. So the head of the chain need not know the library, and a replaced one is never mixed
 * with its successor.
 */
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { sharedInterpreter } from './lua/interpreter.ts'
import { SCRIPT_FLAGS } from './lua/shebang.ts'
import { ReplyError } from './reply-error.ts'
import { ReplyWriter } from './reply-writer.ts'
import { RequestReader, splitLine } from './request-reader.ts'
import { LIMITS } from './settings.ts'

interface LibraryFunction {
  readonly name: string
  readonly description: string
  readonly flags: readonly string[]
}

export interface Library {
  readonly name: string
  /** The text as it was loaded. Each character stands for one byte. */
  readonly code: string
  readonly functions: readonly LibraryFunction[]
}

export type Libraries = ReadonlyMap<string, Library>

/** Keeps the libraries of a cluster. */
export interface LibraryKeeper {
  /**
   * Changes the libraries in one step, for all servers.
   *
   * @param update - may be called again if others change them meanwhile. Nothing changes if it throws.
   */
  change(update: (libraries: Map<string, Library>) => void): Promise<void>
  /** Follows the libraries in this session instead of the one before. Absent: no coordinator has them. */
  follow?(client: CoordinatorClient): void
}

/** Limit for all libraries together, because each server keeps them in memory, and one znode holds them. */
const CODE_BYTES_MAX = 512 * 1024
const NAME = /^[A-Za-z0-9_]+$/
const WRONG_NAME =
  'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long'

/** The libraries that this process knows. */
let known: Libraries = new Map()

export const knownLibraries = (): Libraries => known

/** Replaces the libraries that this process knows. If `checked` refuses them, nothing changes. */
export function learnLibraries(libraries: Libraries): void {
  known = checked(libraries)
}

/** Checks libraries. @throws {ReplyError} they are too long, or a function is in two of them. */
export function checked(libraries: Libraries): Libraries {
  const names = new Set<string>()
  let bytes = 0
  for (const { code, functions } of libraries.values()) {
    bytes += code.length
    for (const { name } of functions) {
      if (names.has(name)) throw new ReplyError(`ERR Function ${name} already exists`)
      names.add(name)
    }
  }
  if (bytes <= CODE_BYTES_MAX) return libraries
  throw new ReplyError(`ERR all libraries together have at most ${CODE_BYTES_MAX} bytes`)
}

/** Keeps the libraries of a server that has no cluster, as in tests. */
export class OwnLibraries implements LibraryKeeper {
  async change(update: (libraries: Map<string, Library>) => void): Promise<void> {
    const next = new Map(known)
    update(next)
    learnLibraries(next)
  }
}

export function findFunction(name: string): { library: Library; isReadOnly: boolean } | null {
  for (const library of known.values()) {
    const found = library.functions.find((each) => each.name === name)
    if (found !== undefined) return { library, isReadOnly: found.flags.includes('no-writes') }
  }
  return null
}

/** Finds the functions of a library. @throws {ReplyError} Redis would not load it either. */
export function libraryOf(code: string): Library {
  const name = nameOf(code)
  const same = known.get(name)
  if (same?.code === code) return same
  try {
    sharedInterpreter().load(`#!lua function=${name}${bodyOf(code)}`)
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error
    throw new ReplyError(error.message.replace('compiling script (new function)', 'compiling function'))
  }
  return { name, code, functions: functionsIn(name, code) }
}

/** Returns everything behind the first line, with the end of that line. */
const bodyOf = (code: string): string => code.slice(code.indexOf('\n'))

/** Reads the first line of a library, such as `#!lua name=mylib`. */
function nameOf(code: string): string {
  if (!code.startsWith('#!')) throw new ReplyError('ERR Missing library metadata')
  const [engine = '', ...options] = splitLine(code.slice(2, Math.max(2, code.indexOf('\n')))) ?? []
  if (engine === '') throw new ReplyError('ERR Invalid library metadata')
  const [first, second] = options.filter((option) => /^name=/i.test(option))
  const other = options.find((option) => !/^name=/i.test(option))
  if (second !== undefined)
    throw new ReplyError('ERR Invalid metadata value, name argument was given multiple times')
  if (other !== undefined) throw new ReplyError(`ERR Invalid metadata value given: ${other}`)
  if (first === undefined) throw new ReplyError('ERR Library name was not given')
  const name = first.slice('name='.length)
  if (!NAME.test(name)) throw new ReplyError(`ERR ${WRONG_NAME}`)
  if (engine.toLowerCase() !== 'lua') throw new ReplyError(`ERR Engine '${engine}' not found`)
  return name
}

/** Joins Lua into one line, so that the lines of the library keep their numbers. */
const oneLine = (lua: string): string => lua.trim().replace(/\s*\n\s*/g, ' ')

/** Lua that collects name, description and flags of each function that a library registers. */
const LISTING = oneLine(`
  local list = {};
  local function register(...)
    local given, callback = ...;
    if select('#', ...) == 2 then
      if type(callback) ~= 'function' then
        error({err = 'second argument to redis.register_function must be a function'})
      end
      given = {function_name = given, callback = callback}
    elseif type(given) ~= 'table' then
      error({err = 'calling redis.register_function with a single argument is only applicable to Lua table '
        .. '(representing named arguments).'})
    elseif type(given.callback) ~= 'function' then
      error({err = 'redis.register_function must get a callback argument'})
    end
    list[#list + 1] = tostring(given.function_name);
    list[#list + 1] = given.description or '';
    list[#list + 1] = table.concat(given.flags or {}, ',')
  end;
  local redis = setmetatable({register_function = register}, {__index = redis});
  local isWhole, problem = pcall(function(...)
`)
const END_OF_LISTING = oneLine(`
  end);
  if isWhole then return list end;
  return {'', 'ERR ' .. tostring(type(problem) == 'table' and problem.err or problem)}
`)

/** Lua that keeps one of the functions that a library registers, and then calls it. */
const calling = (name: string): string =>
  oneLine(`
  local wanted;
  local function register(name, callback)
    if type(name) == 'table' then name, callback = name.function_name, name.callback end;
    if name == '${name}' then wanted = callback end
  end;
  local redis = setmetatable({register_function = register}, {__index = redis});
  (function(...)
`)
const END_OF_CALL = 'end)() local reply = wanted(KEYS, ARGV) return reply'

const NO_COMMANDS = Buffer.from('-ERR redis.call can only be called inside a function\r\n')

function functionsIn(library: string, code: string): readonly LibraryFunction[] {
  const source = `#!lua function=${library}\n${LISTING} ${bodyOf(code).slice(1)}\n${END_OF_LISTING}`
  const reply = new ReplyWriter()
  sharedInterpreter().run({ source, keys: [], args: [] }, () => NO_COMMANDS, reply)
  // A list of texts has the form of a request.
  const reader = new RequestReader(LIMITS)
  reader.push(reply.written)
  const texts = reader.next() ? reader.args.texts(0) : []
  if (texts[0] === '') throw new ReplyError(`ERR Error registering functions: ${texts[1] ?? ''}`)
  const functions: LibraryFunction[] = []
  for (let i = 0; i < texts.length; i += 3) {
    const [name = '', description = '', flags = ''] = texts.slice(i, i + 3)
    const refuse = (why: string): never => {
      throw new ReplyError(`ERR Error registering functions: ERR ${why}`)
    }
    if (!NAME.test(name)) refuse(WRONG_NAME)
    if (functions.some((other) => other.name === name)) refuse('Function already exists in the library')
    const given = flags === '' ? [] : flags.split(',')
    if (given.some((flag) => !SCRIPT_FLAGS.some((known) => known === flag))) refuse('unknown flag given')
    functions.push({ name, description, flags: given })
  }
  if (functions.length === 0) throw new ReplyError('ERR No functions registered')
  return functions
}

/** Makes a script that calls a function. */
export function scriptOf({ code }: Library, name: string, isReadOnly: boolean): string {
  const flags = isReadOnly ? ' flags=no-writes' : ''
  return `#!lua function=${name}${flags}\n${calling(name)} ${bodyOf(code).slice(1)}\n${END_OF_CALL}`
}
