// What record.mjs and record-nodes.ts write into a cluster, and how they pack its directories.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

const YEAR_2200 = Date.UTC(2200, 0)

/** The data that the test expects to find. Each character of a key or value is one byte. */
export const contents = { strings: {}, hashes: {}, collections: {}, znodes: {} }
const bytes = (text) => Buffer.from(text, 'latin1')

/** Maps each type to the command that adds members, and its arguments for the member with a number. */
const ADDITIONS = {
  set: ['SADD', (i) => [`m${i}`]],
  zset: ['ZADD', (i) => [String(i / 4 - 2), `m${i}`]],
  list: ['RPUSH', (i) => [`m${i}`]],
}

async function writeCollection(commandsOn, key, type, count, expiresAt) {
  const [command, argumentsOf] = ADDITIONS[type]
  const members = Array.from({ length: count }, (_, i) => argumentsOf(i))
  const expiry = expiresAt === undefined ? [] : [['PEXPIREAT', String(expiresAt)]]
  await commandsOn(bytes(key)).write([[command, ...members.flat()], ...expiry], {})
  const texts = members.map((member) => member.join(' '))
  contents.collections[key] = { type, members: type === 'list' ? texts : texts.sort(), expiresAt }
}

/** Writes the keys of one round. `client` and its class `Client` are those of the recorded release. */
export async function writeKeys(round, client, Client) {
  const commandsOn = (key) => Client.commandsOn(client, key)
  const put = async (key, value, expiresAt) => {
    await client.put(bytes(key), bytes(value), expiresAt === undefined ? {} : { expiresAt })
    contents.strings[key] = { value, expiresAt }
  }
  for (let i = 0; i < 8; i++) await put(`${round}/${i}`, `value ${i}`)
  await put('overwritten', round)
  await put(`${round}\0\xff`, '\0\xfe\xff')
  await put(`${round}/expiring`, 'until 2200', YEAR_2200)
  for (const end of ['a', 'b']) await put(`{long}${'k'.repeat(3000)}${round}${end}`, end, YEAR_2200)
  await client.delete(`first/${round.length}`)
  delete contents.strings[`first/${round.length}`]
  for (const key of [`${round}/hash`, `${'h'.repeat(2500)}${round}`]) {
    contents.hashes[key] = { name: 'Ada', born: '1815' }
    await client.hash(key).set(contents.hashes[key])
  }
  for (const type of Object.keys(ADDITIONS)) {
    await writeCollection(commandsOn, `${round}/${type}`, type, 200)
    await writeCollection(commandsOn, `\0${round}/${type}`, type, 3, YEAR_2200)
    await writeCollection(commandsOn, `${type.repeat(700)}${round}`, type, 2, YEAR_2200)
  }
}

/** Packs `contents.json` and these files of a directory. */
export function packRecording(name, directory, files) {
  const archive = join(import.meta.dirname, `${name}.tar.gz`)
  // A lock has the name of this machine.
  const options = ['--owner=0', '--group=0', '--exclude=lock', '-C', directory]
  execFileSync('tar', ['-czf', archive, ...options, 'contents.json', ...files])
  console.log(`wrote ${archive}`)
}
