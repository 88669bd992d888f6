import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import { afterEach, beforeEach, vi } from 'vitest'

/** Vitest fakes only the global timers, but the transport imports its timers from `node:timers`. */
export function copyGlobalTimersToModule(): void {
  Object.assign(timers, { setTimeout, clearTimeout })
  syncBuiltinESMExports()
}

/** Lets timeouts fire only when a test advances Vitest's timers. Intervals and clocks stay real. */
export function useFakeTimeouts(): void {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    copyGlobalTimersToModule()
  })
  afterEach(() => {
    vi.useRealTimers()
    copyGlobalTimersToModule()
  })
}
