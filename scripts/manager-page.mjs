// Prints docs/architecture/manager.md, with the grades, the aims and the steps from the built code.
// Usage: npm run docs

const load = (path) => import(`../dist/coordinator/manager/${path}.js`)
const { GRADES } = await load('assess/grades')
const { MEMBER_AIMS, ORDER_AIMS } = await load('choose/cost')
const { STEPS } = await load('step/steps')

const link = (path) => `[${path}](../../coordinator/manager/${path})`
const table = (heads, rows) =>
  [heads, heads.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
const numbered = (aims) => aims.map(({ name, aim }, i) => `${i + 1}. *${name}*: ${aim}`).join('\n')

console.log(`# The manager: assess, choose, step

\`npm run docs\` generates this page from the code.

The manager decides who forms each chain. Its planner is a pure function from a view of the znodes to the next configurations. Each chain
passes three stages. [Health](health.md) has the measurements and their times, and [failover](failover.md) says why each step is safe.

## 1. Assess

The reports give each server a grade (${link('assess/grades.ts')}), and say whether it is retiring, and whether it may be the head. They also say
which servers and links are slow, and which links are cut. A new kind of fault needs only ${link('assess/conditions.ts')}.

${table(
  ['Grade, from best to worst', 'Meaning'],
  Object.entries(GRADES).map(([grade, meaning]) => [`\`${grade}\``, meaning]),
)}

A server with one of the first two grades can *carry* the chain: the chain commits with it. The manager acts on some conditions only after a
*hearing*, in which further reports can arrive. Two members are in a *dispute* if they accuse each other with equal evidence.

## 2. Choose

The best chain is the one that misses the least of these aims (${link('choose/cost.ts')}). An aim counts for more than all later ones together.

${numbered(MEMBER_AIMS)}

So a drain waits, and says why, rather than make the chain slow or short. A spare is considered only if it reaches all members.
On a tie, the chain that needs fewer copies wins, so nothing changes without a gain.
Zones and the load of the servers decide further ties. They move a member only while [balancing](shards.md) is enabled.

The order of the members has these aims:

${numbered(ORDER_AIMS)}

## 3. Step

The first row that applies decides the next configuration (${link('step/steps.ts')}). If none does, \`catenary status\` says what the chain lacks.

${table(
  ['If', 'Then'],
  STEPS.map(({ when, effect }) => [when, effect]),
)}

## An example

The chain is n1, n2, n3, without a spare. n2 gets slow. The chain n1, n3 is better, and both serve, so n2 leaves at once. Then the disk of n3
fills. Now n1, n2 is the best chain, because taking writes counts for more than a probation and speed. n3 is still needed as the second
member, so n2 joins first, and then n3 leaves. In the other order, the same faults lead to the same chain.

[A test](../../test/coordinator/manager/table.full.test.ts) tries up to three lasting faults in every order, and compares each result with
an independent search.`)
