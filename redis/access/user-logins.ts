/** Logins of the cluster's users at the Redis listener. */
import { Socket } from 'node:net'
import type { Guard } from '../../runtime/security/guard.ts'
import { type Access, OPEN_ACCESS } from './logins.ts'

export function accessOf({ users, logins, certificates }: Omit<Guard, 'tree'>): Access {
  if (users === null) return OPEN_ACCESS
  return {
    initial: null,
    ...(certificates !== null && {
      identify: (socket) => {
        if (!(socket instanceof Socket)) return null
        const who = certificates.principalOf(socket)
        return typeof who === 'string' ? null : who
      },
    }),
    login: async (name, password, remote) =>
      logins === null ? 'refused' : logins.check({ name, password, remote, listener: 'redis' }),
    users: () => users.list(),
    onChange: (listener) => void users.onChange(listener),
  }
}
