/**
 * The kinds of actions in the exhaustive search of a chain. An action is encoded as one number, which holds
 * its kind and up to two arguments: two servers, or a server and the index of an alternative.
 */
export const ACTION_KIND = {
  DELIVER: 0,
  LOSE: 1,
  SYNC: 2,
  FLUSH: 3,
  TELL: 4,
  PLAN: 5,
  EXPIRE: 6,
  WRITE: 7,
  READ: 8,
  CRASH: 9,
  PARTITION: 10,
  START: 11,
  RENEW: 12,
  HASTY: 13,
  TIME: 14,
  HOLD: 15,
  RELEASE: 16,
  DAMAGE: 17,
} as const

export const encodeAction = (kind: number, a = 0, b = 0): number => (kind << 16) | (a << 8) | b

/**
 * Returns the number of the component ("thing") that performs an action. There are at most four servers, so
 * the numbers are:
 * - 4 x from + to: the link between two servers, or a server's disk if from = to;
 * - 16 + server: the server's watch on the configuration;
 * - 20 + server: the expiry of the server's session;
 * - 24: the manager.
 */
export function actingComponent(action: number): number {
  const [a, b] = [(action >> 8) & 255, action & 255]
  switch (action >> 16) {
    case ACTION_KIND.DELIVER:
    case ACTION_KIND.LOSE:
      return a * 4 + b
    case ACTION_KIND.SYNC:
    case ACTION_KIND.FLUSH:
      return a * 5
    case ACTION_KIND.TELL:
      return 16 + a
    case ACTION_KIND.EXPIRE:
      return 20 + a
    default:
      return 24
  }
}

type NameOf = (server: number) => string

function nameOfThing(thing: number, nameOf: NameOf): string {
  if (thing === 24) return 'the manager'
  if (thing >= 20) return `the end of the session of ${nameOf(thing - 20)}`
  if (thing >= 16) return `the watch of ${nameOf(thing - 16)}`
  return thing % 5 === 0
    ? `the disk of ${nameOf(thing / 5)}`
    : `${nameOf(thing >> 2)} -> ${nameOf(thing & 3)}`
}

/** Describes an action in words. */
export function describeChainAction(action: number, nameOf: NameOf): string {
  const first = (action >> 8) & 255
  const [a, b] = [nameOf(first), nameOf(action & 255)]
  const titles: Readonly<{ [kind: number]: string }> = {
    [ACTION_KIND.DELIVER]: `${a} is heard by ${b}`,
    [ACTION_KIND.LOSE]: `what ${a} sent last to ${b} is lost`,
    [ACTION_KIND.SYNC]: `the disk of ${a} syncs`,
    [ACTION_KIND.FLUSH]: `the store of ${a} is flushed`,
    [ACTION_KIND.TELL]: `${a} hears of the newest configuration`,
    [ACTION_KIND.PLAN]: 'the manager writes a configuration',
    [ACTION_KIND.EXPIRE]: `the session of ${a} ends`,
    [ACTION_KIND.WRITE]: `a client writes at ${a}`,
    [ACTION_KIND.READ]: `a client reads at ${a}`,
    [ACTION_KIND.CRASH]: `${a} crashes`,
    [ACTION_KIND.PARTITION]: `the lease of ${a} runs out`,
    [ACTION_KIND.START]: `${a} starts again (outcome ${action & 255} of the crash)`,
    [ACTION_KIND.RENEW]: `${a} opens its next session`,
    [ACTION_KIND.HASTY]: `the clock of ${a} runs ahead`,
    [ACTION_KIND.DAMAGE]: `${a} finds the value of the key damaged`,
    [ACTION_KIND.TIME]: 'time passes',
    [ACTION_KIND.HOLD]: `${nameOfThing(first, nameOf)} is held up`,
    [ACTION_KIND.RELEASE]: `${nameOfThing(first, nameOf)} goes on`,
  }
  return titles[action >> 16] ?? '?'
}
