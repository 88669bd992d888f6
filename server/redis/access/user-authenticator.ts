/** Logins of the cluster's users at the Redis listener. */
import { Socket } from 'node:net'
import type { AccessControl } from '../../../runtime/security/access-control.ts'
import { DEFAULT_USER, type RedisAuthenticator, UNRESTRICTED_AUTHENTICATOR } from './authenticator.ts'

/** The user that the first node of a cluster creates for applications. */
const APPLICATION_USER = 'app'

export function createRedisAuthenticator({
  users,
  logins,
  certificates,
}: Omit<AccessControl, 'tree'>): RedisAuthenticator {
  if (users === null) return UNRESTRICTED_AUTHENTICATOR
  return {
    initial: null,
    ...(certificates !== null && {
      identify: (socket) => {
        if (!(socket instanceof Socket)) return null
        const login = certificates.authenticate(socket)
        return login.type === 'accepted' ? login.principal : null
      },
    }),
    login: async (requestedName, password, remote, hasLeft) => {
      // Many clients cannot send a user's name, at least not to a sentinel. They arrive as `default`.
      // Unless the cluster has a user of that name, they mean the user for applications.
      const meansApp =
        requestedName === DEFAULT_USER && !users.list().some(({ name }) => name === DEFAULT_USER)
      const name = meansApp ? APPLICATION_USER : requestedName
      return logins === null
        ? 'refused'
        : logins.check({ name, password, remote, listener: 'redis', hasLeft })
    },
    users: () => users.list(),
    onChange: (callback) => void users.onChange(callback),
  }
}
