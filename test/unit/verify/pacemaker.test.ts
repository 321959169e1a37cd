import { expect, it } from 'vitest';
import { parseBlockedResources } from '../../../src/programs/pacemaker.ts';
import { describeBlockedResource } from '../../../src/verify/diagnosis/pacemaker.ts';

const renderAddress = (id: string, address: string) => `<primitive id="${id}" class="ocf" type="IPaddr2">
  <instance_attributes id="${id}-options"><nvpair id="${id}-ip" name="ip" value="${address}"/></instance_attributes>
</primitive>`;

const RESOURCES = `<resources>
  <group id="front">
    <primitive id="mount" class="ocf" type="Filesystem"/>
    ${renderAddress('vip', '10.0.0.100')}
    <primitive id="mail" class="systemd" type="postfix"/>
  </group>
  ${renderAddress('other', '10.0.0.101')}
  <clone id="web-clone"><primitive id="web" class="systemd" type="nginx"/></clone>
</resources>`;

function parse(constraints: string, status = '') {
  const configuration = `<configuration>${RESOURCES}<constraints>${constraints}</constraints></configuration>`;
  return parseBlockedResources(`lb2\n<cib>${configuration}<status>${status}</status></cib>`);
}

function renderFailedStart(resource: string, { node = 'lb2', count = 'INFINITY' } = {}): string {
  return `<node_state id="2" uname="${node}">
    <transient_attributes id="2"><instance_attributes id="status-2">
      <nvpair id="count" name="fail-count-${resource}#start_0" value="${count}"/>
    </instance_attributes></transient_attributes>
    <lrm id="2"><lrm_resources><lrm_resource id="${resource}">
      <lrm_rsc_op id="${resource}_last_failure_0" operation="start" exit-reason="Unknown interface [eth9]"/>
    </lrm_resource></lrm_resources></lrm>
  </node_state>`;
}

const renderBan = (resource: string) => `<rsc_location id="avoid" rsc="${resource}" node="lb2" score="-INFINITY"/>`;

it.each([
  ['its own resource', 'vip', ['10.0.0.100']],
  ['its group', 'front', ['10.0.0.100']],
  ['an earlier member of its group', 'mount', ['10.0.0.100']],
  ['no later member of its group', 'mail', []],
])('blocks an address by a ban of %s', (_, resource, addresses) =>
  expect(parse(renderBan(resource))).toEqual([{ kind: 'ban', constraint: 'avoid', resource, addresses }]),
);

it.each([
  ['a finite score', '<rsc_location id="a" rsc="vip" node="lb2" score="-50"/>'],
  ['another node', '<rsc_location id="a" rsc="vip" node="lb1" score="-INFINITY"/>'],
  ['the promoted role', '<rsc_location id="a" rsc="web-clone" role="Promoted" node="lb2" score="-INFINITY"/>'],
])('ignores a constraint with %s', (_, constraint) => expect(parse(constraint)).toEqual([]));

it.each([
  ['INFINITY', ['10.0.0.101']],
  ['100', []],
])('follows a colocation from a failed start only if it is mandatory: %s', (score, addresses) => {
  const colocation = `<rsc_colocation id="with" rsc="other" with-rsc="web-clone" score="${score}"/>`;
  expect(parse(colocation, renderFailedStart('web'))).toMatchObject([{ resource: 'web', addresses }]);
});

it.each([{ node: 'lb1' }, { count: '1' }])('ignores a failed start that bars nothing here: %j', (options) =>
  expect(parse('', renderFailedStart('vip', options))).toEqual([]),
);

it.each(['lb2\n', 'lb2\n<cib><configuration>'])('has no answer if Pacemaker has not given one: %j', (output) =>
  expect(parseBlockedResources(output)).toEqual([]),
);

it('names a left-over ban and a failed start, each with its cure', () => {
  const ban = '<rsc_location id="cli-ban-vip-on-lb2" rsc="vip" role="Started" node="lb2" score="-INFINITY"/>';
  const descriptions = parse(ban, renderFailedStart('vip')).map((one) => describeBlockedResource(one, '10.0.0.100'));
  expect(descriptions).toEqual([
    {
      text: 'Pacemaker may not start 10.0.0.100, because the constraint cli-ban-vip-on-lb2 bans the resource vip there',
      hint: 'a move or a ban of the resource has left it; run `crm_resource --clear --resource vip`',
    },
    {
      text: 'Pacemaker may not start 10.0.0.100, because the start of the resource vip has failed there: "Unknown interface [eth9]"',
      hint: 'remove the cause of that failure, and then run `crm_resource --cleanup --resource vip`',
    },
  ]);
});
