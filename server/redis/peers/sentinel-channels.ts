/** The channels on which Redis Sentinel reports events. Clients act on these, so nobody may forge them. */
import type { SubscriptionKind } from '../connection/client-state.ts'

const CHANNELS: ReadonlySet<string> = new Set([
  '+sdown',
  '-sdown',
  '+odown',
  '-odown',
  '+tilt',
  '-tilt',
  '+switch-master',
  '+slave',
  '+sentinel',
  '+slave-reconf-done',
  '+replica-reconf-done',
  '+role-change',
  '+convert-to-slave',
  '+fix-slave-config',
  '+reboot',
  '+reset-master',
  '+promoted-slave',
  '+elected-leader',
  '+failover-end',
  '+failover-end-for-timeout',
  '+monitor',
  '+sentinel-address-switch',
  '+sentinel-address-update',
  '-role-change',
  '-monitor',
  '-dup-sentinel',
  'switch-master',
  'failover-end',
  'failover-end-for-timeout',
])

/** Whether only the server may publish on this channel. */
export const isSentinelChannel = (channel: string): boolean => CHANNELS.has(channel)

/** Whether a pattern matches only Sentinel's channels. node-redis uses patterns such as `[-+]sdown`. */
export function isSentinelPattern(pattern: string): boolean {
  const [, name] = /^\[-\+\]([a-z-]+)$/.exec(pattern) ?? []
  return name === undefined ? CHANNELS.has(pattern) : CHANNELS.has(`+${name}`) && CHANNELS.has(`-${name}`)
}

/** Whether a subscription gets only the events of Sentinel, and nothing that clients publish. */
export const isSentinelSubscription = (kind: SubscriptionKind, name: string): boolean =>
  kind === 'channels' ? isSentinelChannel(name) : kind === 'patterns' && isSentinelPattern(name)
