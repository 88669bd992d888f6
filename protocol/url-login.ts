/** Keeps the passwords of URLs out of messages and logs. */

/** Hides the login of a URL in a text. The user name is hidden, too, because in some URLs it is a token. */
export const withoutUrlLogin = (text: string): string => text.replace(/:\/\/.*@/s, '://***@')

/** Whether a text looks like a URL or a login. It may then hold a password, so no error may quote it. */
export const isUrlOrLogin = (text: string): boolean => text.includes('@') || text.includes('://')
