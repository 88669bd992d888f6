import { spawn } from 'node:child_process'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { formatZnodeTreeLine } from '../../cli/commands/znode/tree.ts'
import { formatAcl, parseAclText } from '../../cli/coordinators/acl-text.ts'
import { type CoordinatorClient, coordinator } from '../../client/coordinator/client.ts'
import type { Stat } from '../../protocol/zookeeper/records.ts'
import { Ensemble, eventually } from '../coordinator/process/ensemble.ts'
import { catenary, MAIN } from './run-catenary.ts'

describe('ACLs and trees as text', () => {
  test('the id in an ACL may contain colons', () => {
    const text = 'world:anyone:cdrwa,digest:ann:aGFzaA==:rw,ip:10.0.0.0/8:r,auth::a'
    expect(formatAcl(parseAclText(text))).toBe(text)
  })

  test('the permission `r` of an ACL is the lowest bit', () => {
    expect(parseAclText('world:anyone:r')).toEqual([{ perms: 1, id: { scheme: 'world', id: 'anyone' } }])
  })

  test.each(['world', 'world:anyone', ':anyone:r', 'world:anyone:rx', 'world:anyone:', ''])(
    'the malformed ACL %j is refused',
    (text) => {
      expect(() => parseAclText(text)).toThrow(/^ACL/)
    },
  )

  // `isLastChildByLevel` says for each level below the root whether the path takes the last child there. A
  // line has three columns of indentation for each level, and two spaces between the name and the data.
  test.each([
    { shows: 'the whole path of its root', path: '/a', isLastChildByLevel: [], data: '', line: '/a' },
    {
      shows: 'the name and data of a child',
      path: '/a/b',
      isLastChildByLevel: [false],
      data: 'short',
      line: '├─ b  short',
    },
    {
      shows: 'a star for an ephemeral, and data cut to 10 characters',
      path: '/a/b/c',
      isLastChildByLevel: [false, true],
      data: '0123456789x',
      ephemeralOwner: 7n,
      line: '│  └─ c*  0123456...',
    },
    {
      shows: 'control characters escaped',
      path: '/a/d/e',
      isLastChildByLevel: [true, false],
      data: '\u001b[2J',
      line: '   ├─ e  \\x1b[2J',
    },
  ])('a tree shows $shows', ({ path, isLastChildByLevel, data, ephemeralOwner = 0n, line }) => {
    const dataWidth = 10
    const znode = { data: new TextEncoder().encode(data), stat: { ephemeralOwner } as Stat }
    expect(formatZnodeTreeLine({ path, isLastChildByLevel, znode }, dataWidth)).toBe(line)
  })
})

describe('the znode commands against an ensemble', () => {
  let ensemble: Ensemble
  let client: CoordinatorClient
  let connectionFlags: string[]
  beforeAll(async () => {
    ensemble = await Ensemble.start(1)
    const { host, port } = ensemble.addressOf(1)
    connectionFlags = ['--coordinator', `${host}:${port}`, '--timeout', '20s']
    client = coordinator({ servers: `${host}:${port}` })
    await client.ensurePath('/shell/b')
    await client.create('/shell/a', 'first')
    await client.create('/shell/a/here', 'me', { ephemeral: true })
  })
  afterAll(async () => {
    await client?.close()
    await ensemble?.stop()
  })

  const run = async (...args: string[]) => {
    const { status, stdout, stderr } = await catenary(['znode', ...args, ...connectionFlags])
    return { status, lines: stdout.trimEnd().split('\n'), stderr }
  }

  test('tree and ls -R list all descendants', async () => {
    const [tree, shallow, list] = await Promise.all([
      run('tree', '/shell'),
      run('tree', '/shell', '--depth', '1', '--width', '0'), // a width of 0 hides the data
      run('ls', '/shell', '-R'),
    ])
    expect(tree.lines).toEqual(['/shell', '├─ a  first', '│  └─ here*  me', '└─ b'])
    expect(shallow.lines).toEqual(['/shell', '├─ a', '└─ b'])
    expect(list.lines).toEqual(['/shell/a', '/shell/a/here', '/shell/b'])
  })

  test('the znodes of a cluster are changed only after a confirmation', async () => {
    const kept = ['/catenary/cluster', '/chroot/catenary/cluster']
    for (const path of [...kept, '/catenary/restores/one', '/catenary/chains/c0/reset'])
      await client.ensurePath(path)
    const before = await Promise.all(kept.map((path) => client.exists(path)))
    for (const line of [
      'delete --recursive /catenary/',
      'delete --recursive /chroot',
      'delete /catenary/cluster',
      'set /catenary/cluster {}',
      'acl /catenary/cluster world:anyone:r',
      'create /catenary/cluster/child',
    ]) {
      const { status, stderr } = await run(...line.split(' '))
      expect({ failed: status !== 0, stderr }, line).toEqual({
        failed: true,
        stderr: expect.stringContaining('give --yes'),
      })
    }
    expect(await Promise.all(kept.map((path) => client.exists(path)))).toEqual(before)

    // Other commands advise these two deletions.
    expect((await run('delete', '--recursive', '/catenary/restores')).status).toBe(0)
    expect((await run('delete', '/catenary/chains/c0/reset')).status).toBe(0)
    expect((await run('delete', '--recursive', '/catenary', '--yes')).lines).toEqual([
      'deleted /catenary and 3 below it',
    ])
  })

  test('acl shows and changes the permissions of a znode', async () => {
    const asAnn = ['--auth', 'digest:ann:secret']
    expect((await run('acl', '/shell/b')).lines).toEqual(['world:anyone:cdrwa'])
    // Everybody may read. `auth::` gives all five permissions to the user who is logged in.
    const changed = await run('acl', '/shell/b', 'world:anyone:r,auth::cdrwa', ...asAnn)
    expect(changed.lines[0]).toMatch(/^world:anyone:r,digest:ann:.+:cdrwa$/)
    const withoutLogin = await run('set', '/shell/b', 'x')
    expect(withoutLogin.status).toBe(4)
    for (const line of [
      'get /gone',
      'stat /gone',
      'create /shell',
      'set /shell x --version 99',
      'delete /shell',
    ])
      expect((await run(...line.split(' '))).status, line).toBe(1)
    expect(withoutLogin.stderr).toContain('--auth logs in')
    expect((await run('set', '/shell/b', 'x', ...asAnn)).status).toBe(0)
  })

  test('watch --recursive reports every change below a znode, in order', async () => {
    const child = spawn(process.execPath, [
      MAIN,
      'znode',
      'watch',
      '/shell',
      '--recursive',
      '--json',
      ...connectionFlags,
    ])
    const ended = new Promise((resolve) => child.once('close', resolve))
    onTestFinished(async () => {
      child.kill('SIGINT')
      await ended
    })
    let output = ''
    child.stdout.on('data', (chunk) => {
      output += chunk
    })
    const events = () =>
      output
        .trim()
        .split('\n')
        .filter((line) => line !== '')
        .map((line) => JSON.parse(line) as { type: string; path: string; data?: string })

    // The command prints nothing before the first event, so write until an event appears.
    await eventually('the watch is set', async () => {
      await client.setData('/shell/a', 'changed')
      return events().length > 0
    })

    await client.create('/shell/a/deep', null)
    await client.create('/shell/a/deep/er', 'd')
    await client.delete('/shell/a/deep/er')
    const deepEvents = () => events().filter(({ path }) => path.startsWith('/shell/a/deep'))
    await eventually('all three events are printed', () => deepEvents().length === 3)
    expect(deepEvents().map(({ type, path }) => `${type} ${path}`)).toEqual([
      'created /shell/a/deep',
      'created /shell/a/deep/er',
      'deleted /shell/a/deep/er',
    ])
  })
})
