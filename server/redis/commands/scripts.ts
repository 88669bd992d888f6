/**
 * Lua scripts. The head runs a script atomically, and the chain replicates the resulting changes. Any replica
 * may run the read-only variants, EVAL_RO and EVALSHA_RO.
 */

import { type Principal, sessionOwnerName } from '../../../protocol/access.ts'
import type { Key } from '../../../protocol/ids.ts'
import { MULTI_GET_BYTES_MAX } from '../../../protocol/limits.ts'
import { findPermissionRefusal } from '../access/permissions.ts'
import { ScriptKeyGuard } from '../access/script-key-guard.ts'
import {
  extractCommandKeys,
  hasValidArity,
  isWriteCommand,
  type RedisCommand,
  readKeyArguments,
} from '../command.ts'
import type { SessionCommand } from '../connection/session.ts'
import { parseScriptFlags } from '../lua/shebang.ts'
import { askOthersIfPossible, runTaskHere, serveEverywhere } from '../peers/listener-tasks.ts'
import { FLUSH_SCRIPTS, HAS_SCRIPTS, KEEP_SCRIPT, mayFindScriptElsewhere } from '../peers/shared-scripts.ts'
import { NO_KEY_EVENTS } from '../programs/command-events.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { runCommandInProgram } from '../programs/run-command.ts'
import type { ScriptCache } from '../programs/script-cache.ts'
import { SHA1_HEX_LENGTH, sha1 } from '../programs/sha1.ts'
import { tooMuchLua, WorkMeter } from '../programs/work-meter.ts'
import { parseIntegerArgument } from '../resp/numbers.ts'
import { BatchAbortedError, ReplyError } from '../resp/reply-error.ts'
import { ReplyWriter } from '../resp/reply-writer.ts'
import { RespRequestArguments } from '../resp/request-reader.ts'
import { alwaysFailingSubcommand, commandWithSubcommands, type SubcommandTable } from './subcommands.ts'

/** Finds the command that a request names; null if there is none. */
type CommandLookup = (args: RespRequestArguments) => RedisCommand | null

interface EvalVariant {
  /** Whether the first argument is the hash of a script, and not its text. */
  readonly isEvalSha: boolean
  readonly isReadOnly: boolean
  readonly findCommand: CommandLookup
}

/** The buffer for the replies to the commands that the running script calls. */
const callReply = new ReplyWriter(undefined, MULTI_GET_BYTES_MAX)

/**
 * Reads the KEYS of a script.
 * @throws {ReplyError} the argument `numkeys` is invalid.
 */
function readAllKeys(args: RespRequestArguments): Key[] {
  const count = parseIntegerArgument(args, 2)
  if (count < 0) throw new ReplyError("ERR Number of keys can't be negative")
  if (count > args.count - 3) throw new ReplyError("ERR Number of keys can't be greater than number of args")
  return readKeyArguments(args, 3, count)
}

/**
 * Returns a script's KEYS, leaving out empty strings, because an empty key cannot exist in the store. The
 * library django-cacheops passes an empty prefix as one of the KEYS.
 */
const readDeclaredKeys = (args: RespRequestArguments): Key[] =>
  readAllKeys(args).filter((_, i) => args.length(3 + i) > 0)

/**
 * Converts EVALSHA to EVAL, because the replica that runs it may not know the script. Returns null if
 * `source` is undefined, which means that this server does not know the script either.
 */
function asEval(
  args: RespRequestArguments,
  source: string | undefined,
  { isReadOnly }: EvalVariant,
): RespRequestArguments | null {
  if (source === undefined) return null
  const expanded = RespRequestArguments.of([isReadOnly ? 'eval_ro' : 'eval', source, ...args.texts(2)])
  expanded.databasePrefix = args.databasePrefix
  return expanded
}

/** The units of work that a script spends when one of its commands fails with an error reply. */
const COST_OF_FAILED_CALL = 12

/** Runs EVAL or EVAL_RO: script numkeys [key ...] [arg ...]. */
function runScript(
  keyspace: ProgramKeyspace,
  args: RespRequestArguments,
  reply: ReplyWriter,
  { isReadOnly, findCommand }: EvalVariant,
): void {
  const { scripts } = keyspace.programServices
  const source = args.text(1)
  const allKeys = readAllKeys(args)
  const keyGuard = new ScriptKeyGuard(readDeclaredKeys(args), keyspace)
  const { databasePrefix } = args
  const allowsWrites = !isReadOnly && parseScriptFlags(source)?.has('no-writes') !== true
  // Runs a command for the script. The returned buffer begins with the encoded reply.
  const call = (request: RespRequestArguments, protocol: 2 | 3): Uint8Array => {
    request.databasePrefix = databasePrefix
    callReply.rewind(0)
    callReply.protocol = protocol
    try {
      const command = checkCalledCommand(findCommand(request), request, keyGuard, allowsWrites)
      runCommandInProgram(keyspace, { command, args: request }, callReply)
    } catch (error) {
      if (!(error instanceof ReplyError) || error instanceof BatchAbortedError) throw error
      keyspace.spend(COST_OF_FAILED_CALL)
      callReply.error(error.message)
    }
    return callReply.memory
  }
  const isAllowed = (request: RespRequestArguments) => {
    request.databasePrefix = databasePrefix
    return mayRun(keyspace.user, findCommand(request), request)
  }
  const keysAndArgs = args.texts(3)
  const script = {
    source,
    keys: keysAndArgs.slice(0, allKeys.length),
    args: keysAndArgs.slice(allKeys.length),
    isAllowed,
  }
  scripts.interpreter.run(script, call, reply, keyspace.beginScript())
}

/**
 * Returns whether a user may run a command from a script, or null if there is no such command. `user` is null
 * if the script was not sent through a Redis listener. Every command is then allowed, except those that
 * publish messages.
 */
function mayRun(
  user: Principal | null,
  command: RedisCommand | null,
  args: RespRequestArguments,
): boolean | null {
  if (command === null) return null
  if (user === null) return !isPubSubCommand(command)
  try {
    return findPermissionRefusal(user, command, args) === null
  } catch (error) {
    // The keys cannot be determined from these arguments, so no key can be forbidden.
    if (error instanceof ReplyError) return true
    throw error
  }
}

/**
 * Checks the command that a script calls, and returns it.
 * @throws {ReplyError} the command is unknown or malformed, or this script may not call it.
 */
function checkCalledCommand(
  command: RedisCommand | null,
  args: RespRequestArguments,
  keyGuard: ScriptKeyGuard,
  allowsWrites: boolean,
): RedisCommand {
  if (command === null) throw new ReplyError('ERR Unknown Redis command called from script')
  if (!hasValidArity(command, args))
    throw new ReplyError('ERR Wrong number of args calling Redis command from script')
  if (command.flags.includes('noscript') || command.run === undefined)
    throw new ReplyError('ERR This Redis command is not allowed from script')
  if ((isWriteCommand(command) || isPubSubCommand(command)) && !allowsWrites)
    throw new ReplyError('ERR Write commands are not allowed from read-only scripts.')
  for (const key of extractCommandKeys(command, args))
    keyGuard.admit(key, isWriteCommand(command) ? 'write' : 'read')
  return command
}

const isPubSubCommand = ({ flags }: RedisCommand): boolean => flags.includes('pubsub')

function evalCommand(name: string, variant: EvalVariant): RedisCommand {
  const { isEvalSha, isReadOnly } = variant
  return {
    name,
    arity: -3,
    flags: isReadOnly ? ['readonly', 'noscript'] : ['write', 'noscript'],
    group: 'scripting',
    summary: isEvalSha ? 'Runs a script that the server knows by its hash.' : 'Runs a script.',
    keysOf: readDeclaredKeys,
    events: NO_KEY_EVENTS,
    ...(!isEvalSha && {
      cacheScript: (args: RespRequestArguments, scripts: ScriptCache) => scripts.addEvaluated(args.text(1)),
    }),
    ...(isEvalSha && {
      expandScriptHash: (args: RespRequestArguments, scripts: ScriptCache) =>
        asEval(args, scripts.sourceOf(args.lower(1)), variant),
    }),
    run: (keyspace, args, reply) => {
      // If the server had known the hash, it would have replaced EVALSHA by EVAL with the script's text. So
      // an EVALSHA that gets here names an unknown script.
      if (isEvalSha) throw new ReplyError('NOSCRIPT No matching script. Please use EVAL.')
      runScript(keyspace, args, reply, variant)
    },
  }
}

/** The largest script that SCRIPT LOAD sends to the other proxies. They fetch a larger one on demand. */
const SENT_SCRIPT_BYTES_MAX = 256 * 1024

const SCRIPT: SubcommandTable = {
  load: {
    arity: 3,
    serve: ({ listener, principal, multi }, args, reply) => {
      const { programServices } = listener
      const input = { source: args.text(2), owner: principal === null ? '' : sessionOwnerName(principal) }
      programServices.scripts.interpreter.load(
        input.source,
        multi.meter ?? new WorkMeter(programServices, tooMuchLua),
      )
      // A script that this server already knows is not sent.
      const shouldSendToProxies =
        listener.proxies &&
        input.source.length <= SENT_SCRIPT_BYTES_MAX &&
        programServices.scripts.sourceOf(sha1(args.bytes(2))) === undefined
      reply.text(programServices.scripts.load(input.source, input.owner))
      if (shouldSendToProxies) listener.peerRequests.tellProxies(KEEP_SCRIPT.name, input)
    },
  },
  exists: {
    arity: -3,
    serve: (session, args, reply, mayWait) => {
      const { listener } = session
      // An argument that is not a hash is emptied, so that no long text is sent to the other servers.
      const hashes = args.texts(2).map((hash) => (hash.length === SHA1_HEX_LENGTH ? hash.toLowerCase() : ''))
      const replyWith = (others: boolean[][]) => (writer: ReplyWriter) => {
        const answers = [runTaskHere(listener, HAS_SCRIPTS, hashes, session), ...others]
        writer.array(hashes.length)
        for (const i of hashes.keys()) writer.integer(answers.some((has) => has[i]) ? 1 : 0)
      }
      if (!mayWait || !hashes.some((hash) => mayFindScriptElsewhere(listener, hash)))
        return replyWith([])(reply)
      return askOthersIfPossible(listener, HAS_SCRIPTS, hashes).then(replyWith)
    },
  },
  flush: {
    arity: -2,
    serve: (session, args, reply, mayWait) => {
      if (args.count > 3 || (args.count === 3 && !/^(a?sync)$/i.test(args.text(2))))
        throw new ReplyError('ERR SCRIPT FLUSH only support SYNC|ASYNC option')
      return serveEverywhere(session, { task: FLUSH_SCRIPTS, input: null, mayWait }, reply, (_, writer) =>
        writer.ok(),
      )
    },
  },
  kill: alwaysFailingSubcommand(2, 'NOTBUSY No scripts in execution right now.'),
}

export const createLuaScriptCommands = (findCommand: CommandLookup): readonly SessionCommand[] => [
  evalCommand('eval', { isEvalSha: false, isReadOnly: false, findCommand }),
  evalCommand('evalsha', { isEvalSha: true, isReadOnly: false, findCommand }),
  evalCommand('eval_ro', { isEvalSha: false, isReadOnly: true, findCommand }),
  evalCommand('evalsha_ro', { isEvalSha: true, isReadOnly: true, findCommand }),
  {
    ...commandWithSubcommands('script', SCRIPT),
    cacheScript: (args, scripts) => {
      if (args.count === 3 && args.lower(1) === 'load') scripts.addEvaluated(args.text(2))
    },
    flags: ['noscript'],
    group: 'scripting',
    summary: 'Manages the cache of scripts that EVALSHA runs by their hashes.',
  },
]
