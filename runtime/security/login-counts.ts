import type { LoginOutcome } from '../../protocol/scram.ts'

type LoginListener = 'native' | 'redis' | 'http' | 'zookeeper'

/** Counts the password and ticket logins at one process's listeners, for its metrics. */
export class LoginCounts {
  readonly byListener = new Map<LoginListener, Record<LoginOutcome, number>>()

  add(listener: LoginListener, outcome: LoginOutcome): void {
    const counts = this.byListener.get(listener) ?? { accepted: 0, refused: 0, busy: 0 }
    counts[outcome]++
    this.byListener.set(listener, counts)
  }
}
