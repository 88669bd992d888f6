/**
 * ZooKeeper's four-letter words: admin commands for operators and monitoring tools, sent as the first bytes
 * of a connection.
 */

import {
  formatClientList,
  formatConnectionDetails,
  formatMntrOutput,
  formatNameValueLines,
  formatServerStats,
  formatSessionDump,
  formatWatchesByPath,
  formatWatchesBySession,
  formatWatchSummary,
  ZOOKEEPER_VERSION_TEXT,
} from './admin-output.ts'
import type { ZookeeperServerView } from './server-view.ts'

/**
 * The state that four-letter words can change: the listener's counters, and the trace mask.
 * ZooKeeper uses that mask to choose what to log; we only store it.
 */
export interface FourLetterWordEffects {
  resetServer(): void
  resetConnections(): void
  traceMask: bigint
}

type Answer = (view: ZookeeperServerView, effects: FourLetterWordEffects, argument: Uint8Array) => string

const NOT_SERVING = 'This ZooKeeper instance is not currently serving requests\n'
const VERSION_LINE = `Zookeeper version: ${ZOOKEEPER_VERSION_TEXT}\n`
/** Size of the argument of `stmk` (set trace mask). */
const MASK_BYTES = 8
/**
 * ZooKeeper's default trace mask, whose bits choose what it logs: requests, server packets, sessions and
 * warnings.
 */
export const DEFAULT_TRACE_MASK = 306n

/** The words that are answered even while there is no leader. */
const ANYTIME: Readonly<Record<string, Answer>> = {
  ruok: () => 'imok',
  // "Is it read-only?" ZooKeeper answers the text `null` while it does not serve.
  isro: ({ facts }) => (facts.serving ? 'rw' : 'null'),
  envi: ({ facts: { admission }, processFacts }) => {
    const lines = formatNameValueLines([
      ['zookeeper.version', ZOOKEEPER_VERSION_TEXT],
      ...(admission === undefined ? [] : [['catenary.admission', admission] as const]),
      ...processFacts.environment(),
    ])
    return `Environment:\n${lines}`
  },
  gtmk: (_, effects) => String(effects.traceMask),
  stmk: (_, effects, argument) => {
    effects.traceMask = new DataView(argument.buffer, argument.byteOffset).getBigInt64(0)
    return String(effects.traceMask)
  },
}

const WHILE_SERVING: Readonly<Record<string, Answer>> = {
  srvr: (view) => VERSION_LINE + formatServerStats(view),
  stat: (view) => `${VERSION_LINE}Clients:\n${formatClientList(view)}\n${formatServerStats(view)}`,
  cons: (view) => `${formatConnectionDetails(view)}\n`,
  conf: ({ processFacts }) => formatNameValueLines(processFacts.configuration()),
  mntr: formatMntrOutput,
  dump: formatSessionDump,
  wchs: formatWatchSummary,
  wchc: formatWatchesBySession,
  wchp: formatWatchesByPath,
  dirs: ({ processFacts }) =>
    `datadir_size: ${processFacts.snapshotDirectoryBytes()}\n` +
    `logdir_size: ${processFacts.logDirectoryBytes()}\n`,
  srst: (_, effects) => {
    effects.resetServer()
    return 'Server stats reset.\n'
  },
  crst: (_, effects) => {
    effects.resetConnections()
    return 'Connection stats reset.\n'
  },
}

/**
 * ZooKeeper's words that we do not implement. We still recognise them. Otherwise their four bytes would be
 * read as a packet length, which would give a confusing error.
 */
const UNIMPLEMENTED_WORDS = new Set(['hash', 'lead', 'wcpp'])

export const FOUR_LETTER_WORDS: readonly string[] = [...Object.keys(ANYTIME), ...Object.keys(WHILE_SERVING)]
/**
 * The words that are enabled by default. ZooKeeper enables only `srvr`. We add two that clients need: `isro`,
 * to find a server that has a leader, and `envi`, from which the Python client kazoo reads the version.
 */
export const DEFAULT_FOUR_LETTER_WORDS: readonly string[] = ['srvr', 'isro', 'envi']

export const isFourLetterWord = (word: string): boolean =>
  FOUR_LETTER_WORDS.includes(word) || UNIMPLEMENTED_WORDS.has(word)

/** Number of argument bytes that follow a word. Only `stmk` has an argument. */
export const argumentBytesOfWord = (word: string): number => (word === 'stmk' ? MASK_BYTES : 0)

/**
 * Returns the answer to a four-letter word, such as `stat`.
 * @param allowed - the enabled words; `*` means all.
 */
export function answerFourLetterWord(
  word: string,
  argument: Uint8Array,
  {
    allowed,
    view,
    effects,
  }: {
    readonly allowed: readonly string[]
    readonly view: ZookeeperServerView
    readonly effects: FourLetterWordEffects
  },
): string {
  if (!FOUR_LETTER_WORDS.includes(word) || !(allowed.includes(word) || allowed.includes('*')))
    return `${word} is not executed because it is not in the whitelist.\n`
  const anytime = ANYTIME[word]
  if (anytime !== undefined) return anytime(view, effects, argument)
  if (!view.facts.serving) return NOT_SERVING
  return WHILE_SERVING[word]?.(view, effects, argument) ?? ''
}
