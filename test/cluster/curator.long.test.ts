/**
 * Runs Curator.java, which uses Apache Curator. Curator learns the other coordinators from the znode
 * `/zookeeper/config`, which it reads with Apache's parser.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { cachedExecutableOutput } from '../../workbench/compare/systems/installed.ts'
import { STORY_TIMEOUT_MS } from '../support/cluster.ts'
import { runWithKills, withCoordinators } from '../support/coordinators.ts'

const JAVA = '/usr/share/java'
const JARS = ['curator-recipes', 'curator-framework', 'curator-client', 'zookeeper', 'guava', 'slf4j-simple']
const CLASS_PATH = JARS.map((jar) => join(JAVA, `${jar}.jar`))

test('Curator is given one coordinator, and fails over to another when it dies', {
  timeout: STORY_TIMEOUT_MS,
}, ({ skip }) => {
  if (!CLASS_PATH.every(existsSync) || cachedExecutableOutput('javac', ['-version']) === null)
    return skip('Curator or a JDK is not installed: scripts/install-test-servers.sh --long installs them')
  return withCoordinators(async (coordinators) => {
    const known = 'coordinator-1'
    // The program asks for the kill of that coordinator, and then writes "after" and reads it back.
    const script = join(import.meta.dirname, 'Curator.java')
    const args = ['-cp', CLASS_PATH.join(':'), script, coordinators.cluster.address(known), known]
    const { code, output } = await runWithKills(coordinators, { program: 'java', args })
    expect(code, output).toBe(0)
    expect(output).toContain('read: after')
    // The program prints this word for an error in Curator's background threads.
    expect(output).not.toContain('unhandled')
  })
})
