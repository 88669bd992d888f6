import { parseKeyArgument, parsePrefixArgument } from '../../client/arguments.ts'
import type { Client } from '../../client/index.ts'
import { CLOCK_OFFSET_MS_MAX } from '../../protocol/health.ts'
import type { Key } from '../../protocol/ids.ts'
import { formatCount } from '../../runtime/number-text.ts'
import { defineCommand } from '../command.ts'
import { withStoreClient } from '../connection/connect-store.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { formatTime } from '../history/coverage.ts'
import { bytesOfKey, describeAuthor, describeValue } from '../history/describe-change.ts'
import { HiddenTimes } from '../history/hidden-times.ts'
import { ChainLogReader } from '../history/log-reader.ts'
import { parsePastTime } from '../history/past-time.ts'
import { type KeyToRevert, RevertPlan } from '../history/revert-plan.ts'
import { flagOption, requiredStringOption } from '../options/option-kinds.ts'
import { warnIfPattern } from '../options/prefix-argument.ts'
import { escapeToOneLine } from '../output/bytes-as-text.ts'
import { confirmByTyping } from '../output/confirm.ts'
import { BufferedLineWriter, printErrorAndSetExitCode, printToStdout } from '../output/print.ts'

const CONCURRENT_WRITES_MAX = 256
/** The writes that are under way together stay below the client's limit on their size. */
const CONCURRENT_BYTES_MAX = 16 * 1024 * 1024
const SHOWN_VALUE_CHARS_MAX = 80

export const revertCommand = defineCommand({
  command: 'revert <prefix>',
  describe: 'Undo all changes of a prefix, or of one key, since some time',
  positionals: { prefix: requiredStringOption('The beginning of the keys, or with --key one whole key') },
  options: {
    to: requiredStringOption(
      'A time with its zone, as `catenary history` prints it, or a time ago, such as 10m',
    ),
    key: flagOption('Revert only this key, and not the longer ones that begin with it'),
    'dry-run': flagOption('Show the plan, and change nothing'),
    yes: flagOption('Do not ask before the plan is carried out'),
    ...clusterTargetOptions,
  },
  examples: {
    '$0 revert perm: --to 2027-01-04T09:30:00Z': 'shows its plan, and asks',
    '$0 revert flag: --to 10m': 'undoes the last ten minutes',
    '$0 revert --key price:1 --to 10m --dry-run': 'the plan for price:1, without price:10',
  },
  epilogue: [
    'It needs an admin, and the records of `catenary settings --history` back to that time.',
    'It also undoes good changes, so read the users in the plan. A change at exactly that time stays.',
    'It is not atomic, overwrites nothing that was written or has expired after the plan, and can be repeated and undone.',
    'It leaves alone collections, and keys whose old value had an expiry or was not recorded. The exit status is then 1.',
  ].join('\n'),
  handler: async (args) => {
    const prefix = args.key ? parseKeyArgument(args.prefix) : parsePrefixArgument(args.prefix)
    const toWallMs = parsePastTime(args.to, '--to')
    warnIfPattern(args.prefix)
    await withStoreClient(args, async (client) => {
      const readers = ChainLogReader.forEachChain(client, prefix)
      const plans: RevertPlan[] = []
      const clockLagMs = await measureClockLag(client)
      const goal = { prefix, isOneKey: args.key, toWallMs, clockLagMs }
      for (const reader of readers) plans.push(await makePlan(reader, goal))
      const keys = plans.flatMap((plan) => plan.keysAt(Date.now())).sort((a, b) => (a.key < b.key ? -1 : 1))
      const revertible = keys.filter(({ obstacle }) => obstacle === null)
      await printPlan(keys)
      const leftCount = keys.length - revertible.length
      printToStdout(
        `${formatCount(revertible.length, 'key')} to revert to ${formatTime(toWallMs)}, and ${leftCount} left alone`,
      )
      if (plans.some((plan) => plan.keepsChangeAtThatTime))
        printToStdout(`A change at exactly that time stays. To undo it, use --to ${formatTime(toWallMs - 1)}`)
      if (leftCount > 0)
        printErrorAndSetExitCode(`${formatCount(leftCount, 'key')} cannot be reverted: see "leave" above`)
      if (revertible.length === 0) return
      printToStdout(`Changes to undo: ${describeAuthors(revertible)}`)
      if (keys.length > 1 && keys[0]?.key === prefix)
        printToStdout(`To revert only the key ${escapeToOneLine(bytesOfKey(prefix))}, add --key`)
      if (args['dry-run']) return printToStdout('Nothing was changed, because of --dry-run')
      if (!args.yes) await confirmByTyping('yes', 'Type yes to revert them, or anything else to cancel: ')

      const changed = await revertKeys(client, revertible, await findKeysChangedSince(readers))
      const latestWallMs = Math.max(...plans.map(({ undone }) => undone?.latestWallMs ?? toWallMs))
      printToStdout(
        `${formatCount(revertible.length - changed.length, 'key')} reverted. To undo that, use --to ${formatTime(latestWallMs)}`,
      )
      for (const key of changed)
        printErrorAndSetExitCode(
          `${escapeToOneLine(bytesOfKey(key))} was written after the plan, and is left alone`,
        )
    })
  },
})

/** Returns how far the slowest clock of a server may be behind the others and ours, or 0 if they seem to agree. */
async function measureClockLag(client: Client): Promise<number> {
  const askedWallMs = Date.now()
  const clocks = (await client.status()).flatMap(({ status }) => status?.wallMs ?? [])
  const errorMs = Date.now() - askedWallMs
  const slowestWallMs = Math.min(...clocks)
  const lagMs = Math.max(askedWallMs, ...clocks.map((wallMs) => wallMs - errorMs)) - slowestWallMs
  // A server that is further behind takes the time of the others.
  return lagMs > 0 ? Math.min(lagMs + 2 * errorMs, CLOCK_OFFSET_MS_MAX) : 0
}

/** @throws if the chain's records do not reach back to that time. */
async function makePlan(
  reader: ChainLogReader,
  {
    prefix,
    isOneKey,
    toWallMs,
    clockLagMs,
  }: { prefix: Key; isOneKey: boolean; toWallMs: number; clockLagMs: number },
): Promise<RevertPlan> {
  const plan = new RevertPlan(prefix, toWallMs, new HiddenTimes(reader.config, clockLagMs), { isOneKey })
  for await (const event of reader.read()) plan.add(event)
  const { gap } = plan
  if (gap === null) return plan
  throw new Error(
    `nothing was changed: the records of ${reader.chain} do not reach back to ${formatTime(toWallMs)} without a gap. At ${reader.server}, ${gap}. Or use a backup: \`catenary restore FILE --prefix PREFIX --overwrite\``,
  )
}

async function printPlan(keys: readonly KeyToRevert[]): Promise<void> {
  const lines = new BufferedLineWriter()
  for (const one of keys) {
    const { key, target, obstacle } = one
    const value = describeValue(target)
    const shown = value.length > SHOWN_VALUE_CHARS_MAX ? `${value.slice(0, SHOWN_VALUE_CHARS_MAX)}...` : value
    const action = target.type === 'absent' ? 'delete' : 'put'
    const columns = [
      obstacle === null ? action : 'leave',
      escapeToOneLine(bytesOfKey(key)),
      obstacle ?? shown,
    ]
    await lines.writeLine([...columns, `changes: ${describeAuthors([one])}`].join('\t'))
  }
  await lines.flush()
}

/** Counts the changes of these keys for each user, as in "503 by bob, 1 by ann". */
function describeAuthors(keys: readonly KeyToRevert[]): string {
  const totals = new Map<string, number>()
  for (const { countByAuthor } of keys)
    for (const [author, count] of countByAuthor) totals.set(author, (totals.get(author) ?? 0) + count)
  return [...totals].map(([author, count]) => `${count} by ${describeAuthor(author)}`).join(', ')
}

/**
 * Returns the keys that were written since the plan was made. The condition of a write would miss a key that
 * was absent, and has been created and deleted again.
 */
async function findKeysChangedSince(readers: readonly ChainLogReader[]): Promise<Set<Key>> {
  const keys = new Set<Key>()
  for (const reader of readers)
    for await (const event of reader.read()) {
      if (event.type === 'slot-move')
        throw new Error('nothing was changed: slots have moved since the plan was made')
      if (event.type === 'change') keys.add(event.change.key)
    }
  return keys
}

/** @returns the keys that were left alone, because they had been written again. */
async function revertKeys(
  client: Client,
  keys: readonly KeyToRevert[],
  changedKeys: ReadonlySet<Key>,
): Promise<Key[]> {
  const changed: Key[] = []
  const revert = async ({ key, target, last }: KeyToRevert) => {
    if (changedKeys.has(key)) return changed.push(key)
    const ifVersion = last.seq
    const outcome = await (target.type === 'value'
      ? client.put(bytesOfKey(key), target.value, last.value === null ? { ifAbsent: true } : { ifVersion })
      : client.delete(bytesOfKey(key), { ifVersion }))
    return outcome.applied || changed.push(key)
  }
  let [batch, bytes]: [Promise<unknown>[], number] = [[], 0]
  for (const [index, one] of keys.entries()) {
    batch.push(revert(one))
    bytes += one.target.type === 'value' ? one.target.value.length : 0
    if (batch.length < CONCURRENT_WRITES_MAX && bytes < CONCURRENT_BYTES_MAX && index < keys.length - 1)
      continue
    await Promise.all(batch).catch((error: Error) => {
      throw new Error(`${error.message}. Some keys may have been reverted: run the command again`, {
        cause: error,
      })
    })
    ;[batch, bytes] = [[], 0]
  }
  return changed
}
