import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { lookUpName } from '../transport/name-lookup.ts'
import type { Logger } from './logger.ts'

const RETRY_MS = 1000
const ATTEMPTS_PER_WARNING = 30

/**
 * Waits until the name of a host resolves, and logs why. After a power cut, the name server may start later
 * than this process. If the process ended instead, its supervisor would soon give up on it.
 *
 * It does not wait for a text that cannot be a name. The code that listens reports that mistake.
 */
export async function waitUntilNameResolves(host: string, logger: Logger): Promise<void> {
  if (isIP(host) !== 0 || !/^[\w.-]+$/.test(host)) return
  for (let attempt = 0; ; attempt++) {
    try {
      await lookUpName(host)
      if (attempt > 0) logger.warn({}, `the name ${host} resolves now, so the start goes on`)
      return
    } catch (error) {
      if (attempt % ATTEMPTS_PER_WARNING === 0)
        logger.warn(
          { reason: (error as NodeJS.ErrnoException).code },
          `waiting until this machine can resolve its name ${host}: check the spelling, the name server and /etc/hosts`,
        )
    }
    await sleep(RETRY_MS)
  }
}
