/**
 * The id under which a native client connects: `client-`, 16 random hex digits and, if the client has a name,
 * a hyphen and that name. The name is part of the id so that it needs no new field in any transport, and
 * servers of all releases accept it.
 */

const PREFIX_LENGTH = 'client-'.length
const UNNAMED_ID_LENGTH = PREFIX_LENGTH + 16

/** The name of the clients through which a server passes on the requests of its Redis and HTTP callers. */
export const FORWARDER_NAME = 'catenary-forwarder'

/** The name of the clients of the `catenary` command. */
export const COMMAND_NAME = 'catenary-cli'

/** Whether a name fits into an id, which has at most 64 characters. */
export const isValidClientName = (name: string): boolean => /^[\w-]{1,40}$/.test(name)

export const formatClientId = ({
  randomHex,
  name,
}: {
  randomHex: string
  name: string | undefined
}): string => (name === undefined ? `client-${randomHex}` : `client-${randomHex}-${name}`)

/** Returns the id with 16 other hex digits. It keeps the name, and the prefix, which may be a tunnel's. */
export const replaceRandomPart = ({ id, randomHex }: { id: string; randomHex: string }): string =>
  id.slice(0, PREFIX_LENGTH) + randomHex + id.slice(UNNAMED_ID_LENGTH)

/** Returns the name in a client's id, or '' if it has none. */
export const nameInClientId = (id: string): string => id.slice(UNNAMED_ID_LENGTH + 1)
