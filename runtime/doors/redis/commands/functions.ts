/** FUNCTION and FCALL: scripts that the cluster keeps. */
import type { Key } from '../../../../protocol/ids.ts'
import { type Command, checkArity } from '../command.ts'
import { matchesGlob } from '../glob.ts'
import { findFunction, knownLibraries, type Library, libraryOf, scriptOf } from '../libraries.ts'
import { toInt64 } from '../numbers.ts'
import { dumpLibraries, readLibraries } from '../rdb/dump.ts'
import { RdbError } from '../rdb/rdb-error.ts'
import { ReplyError } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Args } from '../request-reader.ts'
import type { Answer, RedisSession, SessionCommand } from '../session.ts'
import { byName, refusing, type Subcommands } from './container.ts'
import { asEval, keysGiven } from './scripts.ts'

/** Runs FUNCTION LOAD [REPLACE] code. */
async function load({ door }: RedisSession, args: Args): Promise<Answer> {
  const replaces = args.count === 4 && args.upper(2) === 'REPLACE'
  if (args.count > 3 && !replaces) throw new ReplyError(`ERR Unknown option given: ${args.text(2)}`)
  const library = libraryOf(args.text(args.count - 1))
  await door.libraries.change((libraries) => add(libraries, library, replaces))
  return (reply) => reply.text(library.name)
}

function add(libraries: Map<string, Library>, library: Library, replaces: boolean): void {
  if (libraries.has(library.name) && !replaces)
    throw new ReplyError(`ERR Library '${library.name}' already exists`)
  libraries.set(library.name, library)
}

async function remove({ door }: RedisSession, args: Args): Promise<Answer> {
  await door.libraries.change((libraries) => {
    if (!libraries.delete(args.text(2))) throw new ReplyError('ERR Library not found')
  })
  return (reply) => reply.ok()
}

async function flush({ door }: RedisSession, args: Args): Promise<Answer> {
  if (args.count > 3 || (args.count === 3 && !/^a?sync$/i.test(args.text(2))))
    throw new ReplyError('ERR FUNCTION FLUSH only supports SYNC|ASYNC option')
  if (knownLibraries().size > 0) await door.libraries.change((libraries) => libraries.clear())
  return (reply) => reply.ok()
}

/** Runs FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]. */
async function restore({ door }: RedisSession, args: Args): Promise<Answer> {
  const policy = args.count === 4 ? args.upper(3) : 'APPEND'
  if (args.count > 4 || !/^(FLUSH|APPEND|REPLACE)$/.test(policy))
    throw new ReplyError('ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.')
  const restored = codesIn(args).map(libraryOf)
  await door.libraries.change((libraries) => {
    if (policy === 'FLUSH') libraries.clear()
    for (const library of restored) add(libraries, library, policy === 'REPLACE')
  })
  return (reply) => reply.ok()
}

function codesIn(args: Args): readonly string[] {
  try {
    const codes = readLibraries(Buffer.from(args.bytes(2)))
    if (codes !== null) return codes
  } catch (error) {
    if (!(error instanceof RdbError)) throw error
  }
  throw new ReplyError('ERR DUMP payload version or checksum are wrong')
}

/** Runs FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]. */
function list(args: Args, reply: ReplyWriter): void {
  let pattern: string | null = null
  let withCode = false
  for (let i = 2; i < args.count; i++) {
    const option = args.upper(i)
    if (option === 'WITHCODE' && !withCode) withCode = true
    else if (option === 'LIBRARYNAME' && pattern === null) {
      if (i + 1 === args.count) throw new ReplyError('ERR library name argument was not given')
      pattern = args.text(++i)
    } else throw new ReplyError(`ERR Unknown argument ${args.text(i)}`)
  }
  const shown = [...knownLibraries().values()].filter(({ name }) => matchesGlob(pattern ?? '*', name))
  reply.array(shown.length)
  for (const library of shown) showLibrary(library, withCode, reply)
}

function showLibrary({ name, code, functions }: Library, withCode: boolean, reply: ReplyWriter): void {
  reply.map(withCode ? 4 : 3)
  for (const text of ['library_name', name, 'engine', 'LUA', 'functions']) reply.text(text)
  reply.array(functions.length)
  for (const each of functions) {
    reply.map(3)
    for (const text of ['name', each.name, 'description']) reply.text(text)
    reply.textOrNull(each.description || null)
    reply.text('flags')
    reply.lines(each.flags, 'set')
  }
  if (withCode) reply.pairs({ library_code: code })
}

function statistics(reply: ReplyWriter): void {
  const libraries = [...knownLibraries().values()]
  reply.map(2)
  reply.text('running_script')
  reply.null()
  reply.text('engines')
  reply.map(1)
  reply.text('LUA')
  const count = libraries.reduce((sum, { functions }) => sum + functions.length, 0)
  reply.fields({ libraries_count: libraries.length, functions_count: count })
}

const LOOKS: Subcommands = {
  list: { arity: -2, now: (_, args, reply) => list(args, reply) },
  stats: { arity: 2, now: (_, __, reply) => statistics(reply) },
  dump: {
    arity: 2,
    now: (_, __, reply) => reply.bulk(dumpLibraries([...knownLibraries().values()].map(({ code }) => code))),
  },
  kill: refusing(2, 'NOTBUSY No scripts in execution right now.'),
}

/** Subcommands that change the libraries, with the number of their arguments. */
const CHANGES = {
  load: { arity: -3, task: load },
  delete: { arity: 3, task: remove },
  flush: { arity: -2, task: flush },
  restore: { arity: -3, task: restore },
} as const

const look = byName('function', LOOKS)

async function runFunction(session: RedisSession, args: Args): Promise<Answer> {
  const name = args.lower(1)
  const change = Object.hasOwn(CHANGES, name) ? CHANGES[name as keyof typeof CHANGES] : null
  if (change === null) return (reply) => session.door.answer(reply, () => look(session, args, reply))
  checkArity(change, args, `function|${name}`)
  return change.task(session, args)
}

/** Finds the keys of a call. A function that is unknown has none: the call only gets an error. */
function keysOfCall(args: Args): Key[] {
  if (findFunction(args.text(1)) === null) return []
  if (toInt64(args.text(2)) === null) throw new ReplyError('ERR Bad number of keys provided')
  return keysGiven(args)
}

const call = (name: string, isReadOnly: boolean): Command => ({
  name,
  arity: -3,
  flags: isReadOnly ? ['readonly', 'noscript', 'movablekeys'] : ['write', 'noscript', 'movablekeys'],
  group: 'scripting',
  summary: 'Calls a function of a library.',
  keysOf: keysOfCall,
  isProgram: true,
  complete: (args) => {
    const found = findFunction(args.text(1))
    if (found === null || (isReadOnly && !found.isReadOnly)) return null
    return asEval(args, scriptOf(found.library, args.text(1), found.isReadOnly), isReadOnly)
  },
  run: (_, args) => {
    // Only a call that cannot be carried out has not become a script.
    if (findFunction(args.text(1)) === null) throw new ReplyError('ERR Function not found')
    throw new ReplyError('ERR Can not execute a script with write flag using *_ro command.')
  },
})

export const FUNCTION_COMMANDS: readonly SessionCommand[] = [
  call('fcall', false),
  call('fcall_ro', true),
  {
    name: 'function',
    arity: -2,
    flags: ['noscript'],
    group: 'scripting',
    summary: 'Keeps libraries of scripts for all servers.',
    subcommands: [...Object.keys(CHANGES), ...Object.keys(LOOKS)],
    task: runFunction,
  },
]
