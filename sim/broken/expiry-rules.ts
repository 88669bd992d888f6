/** The rules of expiry (ARCHITECTURE §3.3), each with the edit that leaves it out. */
import type { BrokenRule } from './rule.ts'

export const EXPIRY_RULES = {
  'expired-key-shown': {
    rule: 'a replica that finds a key past its time waits for the verdict of the head',
    source: {
      file: 'chain/expiry/expiry-reads.ts',
      find: 'if (expired.length === 0) return false',
      replace: 'if (expired.length >= 0) return false',
      noticed: { by: 2, within: 60 },
    },
  },
  'expired-key-hidden': {
    rule: 'a replica hides no key by its own clock',
    source: {
      file: 'chain/read-path.ts',
      find: '(key) => replica.store.get(key))',
      replace:
        '(key) => ((replica.store.get(key)?.expiresAtWallMs || Infinity) > replica.wallMs ? replica.store.get(key) : null))',
      noticed: { by: 2, within: 60 },
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
