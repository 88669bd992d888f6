import type { StoredKey } from './api.ts'

export const counted = (count: number, noun: string): string =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`

const NOUNS: Readonly<Record<string, string>> = { string: 'byte', hash: 'field', list: 'item' }

export const sizeInWords = ({ type, size }: StoredKey): string => counted(size, NOUNS[type] ?? 'member')

export const expiryInWords = ({ expiresAt }: StoredKey): string =>
  expiresAt === undefined ? 'never' : new Date(expiresAt).toLocaleString('en-GB')
