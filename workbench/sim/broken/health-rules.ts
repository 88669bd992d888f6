/** The rules that keep a chain available (docs/internals/health.md), and how to disable each. */
import type { ServerInRole } from '../../../coordinator/manager/assess/grades.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_HEALTH_RULES = {
  'hung-member-stays': {
    rule: 'a member whose disk hangs has to leave',
    mutant: { change: 'remove', noticed: { story: 'a member whose disk hangs leaves' } },
  },
  'cut-off-member-stays': {
    rule: 'the member that the others cannot reach has to leave',
    mutant: { change: () => null, noticed: { story: 'a frozen head leaves' } },
  },
  'cut-off-unnoticed': {
    rule: 'a server that is cut off refuses its clients',
    mutant: { change: () => null, noticed: { story: 'a server that is cut off' } },
  },
  'pause-unnoticed': {
    rule: 'a server that was paused begins no write that has waited for it',
    mutant: { change: () => null, noticed: { story: 'a server that wakes undoes no newer write' } },
  },
  'queued-connection-survives-pause': {
    rule: 'a server that was paused also closes the connections that the kernel has queued',
    mutant: { change: () => 0, noticed: { story: 'a server that wakes undoes no newer write' } },
  },
  'busy-counts-as-paused': {
    rule: 'a server that uses CPU time does not count as paused',
    mutant: { change: () => true, noticed: { story: 'a busy server keeps its Redis connections' } },
  },
  'no-deadline': {
    rule: 'a request of the Redis listener fails if it gets no answer',
    mutant: { change: () => Number.POSITIVE_INFINITY, noticed: { story: 'a request that gets no answer' } },
  },
  'silence-unnoticed': {
    rule: 'a connection that stays silent is dialled again',
    mutant: { change: 'remove', noticed: { story: 'forgotten connections' } },
  },
  'slowness-below-two': {
    rule: 'a slow member leaves only if two others go on serving',
    mutant: { change: () => [], noticed: { profile: 'manager' } },
  },
  'futile-replacements-go-on': {
    rule: 'a chain waits before it replaces a slow member, if earlier replacements did not help',
    mutant: { change: () => 0, noticed: { story: 'if all disks hang now and then' } },
  },
  'outrun-joiner-stays': {
    rule: 'a joiner that cannot catch up gives way to a spare',
    mutant: { change: () => false, noticed: { story: 'a joiner with a narrow link' } },
  },
  'slow-members-shield-each-other': {
    rule: 'a member is compared with the quickest chain that members and spares allow',
    mutant: { change: withoutSpares, noticed: { story: 'two slow members' } },
  },
  'probation-before-redundancy': {
    rule: 'a probation does not apply while a chain has one copy',
    mutant: { change: () => false, noticed: { story: 'servers that stall' } },
  },
  'returning-member-waits': {
    rule: 'a server that has less data to copy replaces the joiner',
    mutant: { change: () => false, noticed: { story: 'a restarted member serves before a long copy ends' } },
  },
  'crashing-server-starves-joiner': {
    rule: 'a server that displaces a joiner again and again is held back',
    mutant: { change: () => 0, noticed: { story: 'a server that crashes whenever it joins' } },
  },
  'wrong-clock-expires-keys': {
    rule: 'a server whose clock disagrees with the majority uses the time of the others',
    mutant: { change: () => null, noticed: { story: 'the clock of the head jumps' } },
  },
  'wrong-clock-stays-head': {
    rule: 'a head whose clock is wrong has to yield',
    mutant: { change: () => null, noticed: { story: 'the clock of the head jumps' } },
  },
  'wrong-clock-takes-over': {
    rule: 'a member whose clock is wrong yields in the configuration that makes it the head',
    mutant: { change: () => false, noticed: { story: 'a failover passes over' } },
  },
  'last-member-blamed': {
    rule: 'an unfit member has to leave only if another one can serve the chain',
    mutant: { change: () => true, noticed: { story: 'the only member stays' } },
  },
  'last-carrier-leaves': {
    rule: 'a leaving member stays if no other one can serve the chain',
    mutant: { change: () => null, noticed: { story: 'a drained member stays' } },
  },
  'restarted-member-waits': {
    rule: 'a restarted member takes over from members whose disks hang',
    mutant: { change: () => null, noticed: { story: 'a restarted member takes over' } },
  },
  'old-copy-outruns-servers': {
    rule: 'a manager that has just loaded the znodes first gives the servers time to register',
    mutant: { change: () => false, noticed: { story: 'a dropped member does not return' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/** Hides the spares from the search for the baseline. */
function withoutSpares(
  real: (chain: unknown, servers: readonly ServerInRole[], size: number) => unknown,
  chain: unknown,
  servers: readonly ServerInRole[],
  size: number,
): unknown {
  return real(
    chain,
    servers.filter(({ role }) => role !== 'spare'),
    size,
  )
}
